// Ports that real Podman publishes on the node `near`, behind its gate. `far` is a client that still sends to `near`.

import { execFileSync, spawn } from "node:child_process"
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest"
import { pace, waitFor } from "../../support/cluster/waiting.ts"
import { Machine } from "../../support/machines/machine.ts"
import { Namespaces } from "../../support/namespaces.ts"
import { DrivenGate } from "../../support/virtual-ips/driven-gate.ts"

const limit = 60_000
const families = [
  { floating: "10.77.8.100", near: "10.77.8.1" },
  { floating: "fd77:8::100", near: "fd77:8::1" },
] as const
/** One is published on all addresses, the other on the virtual IPs by name. */
const [allPort, namedPort] = [8080, 8081]

let network: Namespaces
let root: string

beforeAll(() => {
  network = new Namespaces("gtp")
  network.add("near", ["10.77.8.1/24", "fd77:8::1/64"])
  network.add("far", ["10.77.8.2/24", "fd77:8::2/64"])
  for (const { floating, near } of families) {
    const options = floating.includes(":") ? ["nodad", "preferred_lft", "0"] : []
    network.run("near", "ip", ["addr", "add", floating, "dev", "eth0", ...options])
    network.run("far", "ip", ["route", "add", floating, "via", near])
  }
  root = mkdtempSync(join(tmpdir(), "quorumbeat-podman-"))
  copyFileSync(
    execFileSync("sh", ["-c", "command -v busybox"], { encoding: "utf8" }).trim(),
    join(root, "busybox"),
  )
  mkdirSync(join(root, "etc"))
  writeFileSync(join(root, "received"), "")
})
afterAll(() => {
  network.remove()
  rmSync(root, { recursive: true, force: true })
})

/** A container that echoes and records lines. Podman keeps its state in namespaces that end with the test. */
function runContainer(): void {
  const podman = "podman --storage-driver vfs --cgroup-manager cgroupfs --events-backend none --runtime crun"
  const published = [
    `${allPort}`,
    `${families[0].floating}:${namedPort}`,
    `[${families[1].floating}]:${namedPort}`,
  ]
  const script = `set -e
for folder in /run /var/lib /var/cache /dev/shm; do mount -t tmpfs none $folder; done
mount -t cgroup2 none /sys/fs/cgroup
podman="${podman} --network-config-dir /run/networks"
$podman network create --ipv6 --subnet 10.77.9.0/24 --subnet fd77:9::/64 published
$podman run --network published --cgroups disabled --ulimit host ${published.map((each) => `-p '${each}:7'`).join(" ")} \\
  --rootfs ${root} /busybox nc -ll -p 7 -e /busybox tee -a /received`
  const machine = new Machine(network, { name: "near", folder: join(root, "near"), isContainer: true })
  machine.start("podman", ["sh", "-c", script])
  onTestFinished(() => machine.remove())
}

const received = (): string => readFileSync(join(root, "received"), "utf8")

/** A TCP connection of a program on `machine`. */
function connect(machine: string, address: string, port: number) {
  const isIpv6 = address.includes(":")
  // The kernel would choose the virtual IP as the source, and the gate would drop the packets for that alone.
  const from = machine === "near" ? `,bind=${isIpv6 ? `[${families[1].near}]` : families[0].near}` : ""
  const to = `${isIpv6 ? `TCP6:[${address}]` : `TCP4:${address}`}:${port}${from}`
  const child = spawn("ip", ["netns", "exec", network.name(machine), "socat", "-", to], {
    stdio: ["pipe", "pipe", "ignore"],
  })
  onTestFinished(() => void child.kill("SIGKILL"))
  let echoed = ""
  child.stdout.on("data", (text) => {
    echoed += text
  })
  // It has ended if the port was not published yet.
  child.stdin.on("error", () => undefined)
  const line = (text: string) => `${machine} to ${to}: ${text}\n`
  return {
    say: (text: string) => child.stdin.write(line(text)),
    hasEchoed: (text: string) => echoed.includes(line(text)),
  }
}

it("[G1] a port that Podman publishes passes only an open gate, for clients and for the node's programs", async () => {
  const until = (what: string, isTrue: () => boolean) =>
    waitFor({ what, limit, interval: pace }, () => isTrue() || undefined)
  const gate = new DrivenGate({
    network,
    machine: "near",
    addresses: families.map(({ floating }) => floating),
  })
  expect(JSON.parse(await gate.line())).toMatchObject({ kind: "ready" })
  await gate.says("open 600000")
  runContainer()
  for (const { near } of families)
    await until(`the container answers at ${near}`, () => {
      const ask = `echo ready | socat -T1 - 'TCP:${near.includes(":") ? `[${near}]` : near}:${allPort},connect-timeout=1' | grep ready`
      return network.succeeds("far", "sh", ["-c", ask])
    })
  const connectAll = (which: "floating" | "near", ports: readonly number[]) =>
    ["far", "near"].flatMap((machine) =>
      families.flatMap((each) => ports.map((port) => connect(machine, each[which], port))),
    )
  const echo = async (connections: ReturnType<typeof connectAll>, text: string) => {
    for (const each of connections) each.say(text)
    await until(`all connections echo "${text}"`, () => connections.every((each) => each.hasEchoed(text)))
  }
  const established = connectAll("floating", [allPort, namedPort])
  await echo(established, "open")

  await gate.says("close")
  const fresh = connectAll("floating", [allPort, namedPort])
  for (const each of [...established, ...fresh]) each.say("closed")
  await echo(connectAll("near", [allPort]), "the node's own address")
  await sleep(1_000)
  expect(
    received()
      .split("\n")
      .filter((line) => line.endsWith("closed")),
  ).toEqual([])

  // TCP sends again what was dropped.
  await gate.says("open 600000")
  await echo([...established, ...fresh], "open again")
}, 180_000)
