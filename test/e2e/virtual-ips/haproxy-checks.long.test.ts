// Debian's haproxy on three machines with real agents. The cluster does not manage haproxy: a check asks it
// over HTTP as `nobody`, and a virtual IP prefers a node where it answers. The tests count the moves.

import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { expect, it } from "vitest"
import { now, waitFor } from "../../support/cluster/waiting.ts"
import { useLab } from "../lab.ts"

const names = ["a1", "a2", "a3"]
const limit = 60_000
const virtualIp = "10.98.0.50"
/** In ms: more than twice the time after which the check would have moved the address. */
const quietTime = 9_000

const request = (host: string) =>
  `exec 3<>/dev/tcp/${host}/8080 && printf 'GET / HTTP/1.0\\r\\n\\r\\n' >&3 && tail -n 1 <&3`

const check = `
[[check]]
name = "proxy"
run = ${JSON.stringify(["/bin/bash", "-c", `test $(id -un) = nobody && ${request("127.0.0.1")}`])}
interval_ms = 500
fall = 4
user = "nobody"
`

const lab = useLab({
  name: "ck-haproxy",
  sites: [{ name: "a", nodes: names }],
  hasWitness: false,
  machines: {},
  services: () => {
    const address = { kind: "ip", name: "address", address: `${virtualIp}/24` }
    return [{ name: "web", resources: [address] }]
  },
  configure: (toml) => toml.replace('name = "web"', '$&\nprefer = ["proxy"]') + check,
  companions: ({ machines }) => {
    machines.addGuest("client")
    for (const name of names) startProxy(name)
  },
})

const fileOf = (name: string, file: string) => join(lab.cluster.layout.directory, "haproxy", name, file)

function startProxy(name: string): void {
  mkdirSync(fileOf(name, ""), { recursive: true })
  const settings = `defaults
  mode http
  timeout client 1s
  timeout connect 1s
  timeout server 1s
frontend web
  bind *:8080
  http-request return status 200 content-type text/plain string "${name}"
`
  writeFileSync(fileOf(name, "haproxy.cfg"), settings)
  lab.machines.of(name).run("haproxy", "-D", "-f", fileOf(name, "haproxy.cfg"), "-p", fileOf(name, "pid"))
}

function signalProxy(name: string, signal: string): void {
  lab.machines.of(name).run("kill", `-${signal}`, readFileSync(fileOf(name, "pid"), "utf8").trim())
}

function answering(except?: string): Promise<string> {
  return waitFor({ what: "a haproxy answers at the address", limit, interval: 100 }, () => {
    try {
      const answer = lab.machines.of("client").run("timeout", "1", "bash", "-c", request(virtualIp)).trim()
      return names.includes(answer) && answer !== except ? answer : undefined
    } catch {
      return undefined
    }
  })
}

/** Starts of the address since the cluster began. */
const starts = (): number =>
  names.flatMap((name) => readFileSync(lab.agent(name).node.logFile, "utf8").match(/service-starting/g) ?? [])
    .length

function complaint(pattern: RegExp): Promise<string> {
  return waitFor({ what: `the status says ${pattern}`, limit }, async () =>
    (await lab.agent("a3").complaints()).find((text) => pattern.test(text)),
  )
}

it.each([
  ["is killed", "KILL", "exit status 1: .*Connection refused"],
  ["hangs", "STOP", "timed out after 500 ms"],
])("[CK5] the address moves once when its haproxy %s", async (what, signal, output) => {
  const [owner, before, from] = [await answering(), starts(), now()]
  expect(before).toBeGreaterThan(0)
  signalProxy(owner, signal)
  await answering(owner)
  process.stdout.write(`haproxy ${what}: another one answers after ${Math.round(now() - from)} ms\n`)
  await complaint(new RegExp(`check proxy fails on ${owner}: ${output}`))
  if (signal === "STOP") signalProxy(owner, "CONT")
  else startProxy(owner)
  await sleep(quietTime)
  expect(starts() - before).toBe(1)
})

it("[CK6] the address stays when all fail and all recover", async () => {
  const [owner, before] = [await answering(), starts()]
  const others = names.filter((name) => name !== owner)
  for (const name of [owner, ...others]) signalProxy(name, "KILL")
  await complaint(/check proxy fails on a1, a2, a3/)
  await sleep(quietTime)
  for (const name of [...others, owner]) startProxy(name)
  await sleep(quietTime)
  expect([await answering(), starts()]).toEqual([owner, before])
})

it("[CK2] [CK3] the address stays while its haproxy flaps, and its control process restarts", async () => {
  const [owner, before] = [await answering(), starts()]
  for (let round = 0; round < 5; round++) {
    signalProxy(owner, "KILL")
    await sleep(700)
    startProxy(owner)
    await sleep(1_500)
  }
  lab.agent(owner).signalControl("SIGKILL")
  await sleep(quietTime)
  expect([await answering(), starts()]).toEqual([owner, before])
})
