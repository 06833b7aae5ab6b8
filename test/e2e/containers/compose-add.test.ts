// `service add --compose` with real agents, gates and podman. The stack has no volume, because a mirror needs DRBD.

import { afterAll, expect, it, vi } from "vitest"
import { installPodman, writeStack } from "../../support/containers/podman.ts"
import { controlGroup } from "../../support/drivers/entries.ts"
import { useLab } from "../lab.ts"
import { startCommand } from "../rehearse/operator.ts"

vi.setConfig({ testTimeout: 600_000 })

const nodes = ["n1", "n2"]
const sites = [{ name: "main", nodes }]
const file = "/run/wiki/compose.yaml"

const patience = { timeout: 60_000 }

const lab = useLab({
  name: "compose",
  sites,
  hasWitness: false,
  machines: { sites, overlays: { "/run": ["*"] }, setup: "mount -t cgroup2 none /sys/fs/cgroup" },

  companions: async ({ machines }) => {
    for (const machine of nodes.map((name) => machines.of(name))) {
      await machine.turnOn()
      installPodman(machine, controlGroup)
    }
  },
})

afterAll(async () => {
  await lab.cluster.turnOff(...nodes)
  lab.machines.of("n1").run("find", controlGroup, "-type", "d", "-delete")
})

const shell = (node: string, script: string): string => lab.machines.of(node).run("sh", "-ec", script).trim()
const run = (line: string) =>
  startCommand(lab.program, lab.agent("n1"), line, lab.machines.of("n1").inside).ended
const address = (): string => lab.machines.of("n1").address.replace(/\d+$/, "50")
const add = () =>
  run(`service add wiki --ip ${address()}/24 --compose ${file} --engine podman --shared-data no --yes`)
const page = (from: string, host: string): string =>
  shell(from, `busybox timeout 2 busybox wget -qO- http://${host}:8080/page || echo silent`)
const policies = (node: string): string =>
  shell(
    node,
    "podman ps -aq | xargs -r podman inspect --format '{{.State.Status}} {{.HostConfig.RestartPolicy.Name}}'",
  )

function define(node: string, script = "true"): void {
  const command = ["sh", "-ec", `${script}; echo hello >/page; exec httpd -f -h /`]
  const web = {
    image: "localhost/busybox",
    command,
    restart: "always",
    ports: ["8080:80"],
    stop_signal: "SIGKILL",
  }
  writeStack(lab.machines.of(node), file, { services: { web } })
}

it("[CT8] nodes with different files or images are refused, and the stack keeps running", async () => {
  define("n1")
  shell("n1", `podman-compose -f ${file} up -d`)
  expect((await add()).output).toContain(`n2: ${file} does not exist`)
  define("n2", ":")
  expect((await add()).output).toContain(`${file} differs between the nodes`)
  define("n2")
  shell(
    "n2",
    "podman tag localhost/busybox old; podman import --quiet --change 'ENV A=1' /run/image.tar localhost/busybox",
  )
  expect((await add()).output).toContain("localhost/busybox is a different image on n1 and n2")
  shell("n2", "podman tag old localhost/busybox")
  expect(policies("n1")).toBe("running always")
})

it("[CT9] a failed first start puts the stack back", async () => {
  // The agent's start fails, because it begins with `up --no-start`.
  const tool =
    '#!/bin/sh\ncase "$*" in *--no-start) echo Error: broken; exit 1 ;; esac\nexec /usr/bin/podman-compose "$@"'
  const path = "/usr/local/sbin/podman-compose"
  for (const node of nodes) shell(node, `echo '${tool}' >${path}; chmod +x ${path}`)
  const { status, output } = await add()
  for (const node of nodes) shell(node, `rm ${path}`)
  expect([status, output]).toEqual([1, expect.stringContaining(`${file} runs on n1 again`)])
  expect(nodes.map(policies)).toEqual(["running always", ""])
})

it("[CT7] [CT9] the stack is taken over and moves, and its port is closed on the standby", async () => {
  expect(await add()).toMatchObject({ status: 0, output: expect.stringContaining("wiki runs on") })
  for (const [owner = "", standby = ""] of [nodes, nodes.toReversed()]) {
    await run(`service move wiki ${owner}`)
    await expect.poll(() => [policies(owner), policies(standby)].join(), patience).toMatch(/^running( no)?,$/)
    await expect.poll(() => page(standby, address()), patience).toBe("hello")
  }
  // Without maintenance, the agent could remove the container before the client asks.
  expect((await run("maintenance on wiki")).status).toBe(0)
  shell("n1", `podman-compose -f ${file} up -d`)
  await expect.poll(() => page("n1", "127.0.0.1"), patience).toBe("hello")
  expect(page("n2", lab.machines.of("n1").address)).toBe("silent")
  expect((await run("maintenance off wiki")).status).toBe(0)
  await expect.poll(() => policies("n1"), patience).toBe("")
})

it("[CT8] a changed file is reported until the command is repeated", async () => {
  expect((await add()).output).toContain("already exists with these settings")
  for (const node of nodes) define(node, ": changed")
  await run("service move wiki n1")
  await expect.poll(async () => (await run("status")).output, patience).toContain("have changed")
  expect((await add()).status).toBe(0)
  await expect.poll(async () => (await run("status")).output, patience).not.toContain("have changed")
})
