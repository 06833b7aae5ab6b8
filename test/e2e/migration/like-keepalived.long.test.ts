// The real keepalived and the cluster that is imported from its files go through the same faults.
// Their scripts must get the same calls, and the same nodes must have the address.

import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"
import { afterAll, beforeAll, expect, it } from "vitest"
import { pace, waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { foregroundKeepalived } from "../../support/migration/keepalived.ts"
import { instance } from "../../support/migration/keepalived-files.ts"
import { PageMachines } from "../../support/pages/machines.ts"

const nodes = ["a1", "a2", "a3"] as const
type Node = (typeof nodes)[number]
let workplace: Workplace
let machines: PageMachines

const keepalived = `${foregroundKeepalived} -P -f /opt/lab/keepalived.conf -p /run/lab.pid -r /run/lab-vrrp.pid`
const agent = "quorumbeat agent"
const text = "/b* $(hostname) 'two words' http://localhost/health;full=1 a|b"
const files = {
  "keepalived.conf": `global_defs {\nscript_user root\n}
vrrp_script well {\nscript "/opt/lab/check ${text}"\ninterval 1\ntimeout 10\n}
${instance(`@a1 priority 250\n@a2 priority 200\n@a3 priority 10\ntrack_script {\nwell\n}
notify "/opt/lab/tell general ${text}" nobody daemon
${["master", "backup", "fault", "stop"].map((state) => `notify_${state} "/opt/lab/tell single ${state}"`).join("\n")}`)}`,
  check: `#!/bin/sh\ncd /opt/lab; printf '[%s]' "$@" >next; mv next arguments; test ! -e sick\n`,
  tell: `#!/bin/sh
echo "$(id -u):$(id -g) addresses=$(ip -o address | grep -c 10.0.0.57/) $(printf '[%s]' "$@")" >>/opt/lab/$1
exit 3\n`,
  "stopper.sh": "#!/bin/sh\ntrue || systemctl stop keepalived\n",
}

beforeAll(async () => {
  workplace = await createWorkplace("import-like-keepalived")
  machines = new PageMachines(workplace, ["own", ...nodes], { disks: { lab: {}, etc: {}, state: {} } })
  await machines.start("witness.example")
  for (const node of nodes) {
    for (const [name, content] of Object.entries(files))
      writeFileSync(fileOf(node, name), content, { mode: content.startsWith("#!") ? 0o755 : 0o644 })
    await boot(node)
  }
}, 120_000)

afterAll(async () => {
  await machines.end()
  removeWorkplace(workplace)
})

const fileOf = (node: Node, name: string): string => `${machines.of(node).folder("lab")}/${name}`
const read = (node: Node, name: string): readonly string[] =>
  existsSync(fileOf(node, name)) ? readFileSync(fileOf(node, name), "utf8").split("\n").filter(Boolean) : []
const holders = () =>
  nodes.filter((node) => machines.of(node).ip("addr show dev eth0").includes("10.0.0.57/"))
const states = (node: Node) => read(node, "general").map((line) => /\[web\]\[(\w+)/.exec(line)?.[1])
const start = (node: Node, daemon: string) =>
  machines.must(node, `${daemon} >>/opt/lab/log 2>&1 & echo $! >/opt/lab/pid`)
const patiently = { timeout: 90_000, interval: 250 }

async function boot(node: Node, daemon?: string): Promise<void> {
  const machine = machines.of(node)
  await machine.turnOff()
  await machine.turnOn()
  const mounts = Object.entries({
    lab: "/opt/lab",
    etc: "/etc/quorumbeat",
    state: "/var/lib/quorumbeat",
  }).map(([disk, place]) => `mkdir -p ${place}; mount --bind '${machine.folder(disk)}' ${place}`)
  await machines.must(node, `${mounts.join("\n")}\nchmod 777 /opt/lab; apt install quorumbeat`)
  if (daemon !== undefined) await start(node, daemon)
}

/** Each step ends when a1, a2 and a3 have heard these states. */
const failback = ["BACKUP MASTER", "BACKUP", ""]
const course: readonly (readonly [string, (daemon: string) => unknown, readonly string[]])[] = [
  ["boot as standby", (daemon) => boot("a3", daemon), ["", "", "BACKUP"]],
  ["failed check on a standby", () => writeFileSync(fileOf("a3", "sick"), ""), ["", "", "FAULT"]],
  ["repaired standby", () => rmSync(fileOf("a3", "sick")), ["", "", "BACKUP"]],
  ["failed check", () => writeFileSync(fileOf("a1", "sick"), ""), ["FAULT", "MASTER", ""]],
  ["repaired check", () => rmSync(fileOf("a1", "sick")), failback],
  ["pulled cable", () => machines.of("a1").unplug(), ["FAULT", "MASTER", ""]],
  ["plugged cable", () => machines.of("a1").plug(), failback],
  ["stopped daemon", () => terminate("a1"), ["STOP", "MASTER", ""]],
  ["start after the stop", (daemon) => start("a1", daemon), failback],
  ["killed daemon", () => kill("a1"), ["", "MASTER", ""]],
  ["start after the kill", (daemon) => start("a1", daemon), failback],
  ["power cut", () => machines.cutPower("a1"), ["", "MASTER", ""]],
  ["reboot", (daemon) => boot("a1", daemon), failback],
  ["stopped standby", () => terminate("a3"), ["", "", "STOP"]],
]

function terminate(node: Node): Promise<string> {
  return machines.must(node, "pid=$(cat /opt/lab/pid); kill $pid; while kill -0 $pid; do sleep 0.2; done")
}

/** Freezes the processes first, so that none reacts to the death of another. */
function kill(node: Node): void {
  for (const signal of ["SIGSTOP", "SIGKILL"] as const) machines.of(node).signal(signal)
}

async function observe(daemon: string) {
  await expect
    .poll(() => nodes.map((node) => states(node).at(-1)), patiently)
    .toEqual(["MASTER", "BACKUP", "BACKUP"])
  await sleep(2_000)
  const seen = []
  for (const [step, act, expected] of course) {
    forget("general", "single")
    await act(daemon)
    await expect
      .poll(() => nodes.map((node) => states(node).join(" ")), { ...patiently, message: step })
      .toEqual(expected)
    // Leaves time for a call too many.
    await sleep(2_000)
    const calls = nodes.map((node) => ["general", "single", "arguments"].map((name) => read(node, name)))
    seen.push({ step, holders: holders(), calls })
  }
  return seen
}

function forget(...names: readonly string[]): void {
  for (const node of nodes) for (const name of names) rmSync(fileOf(node, name), { force: true })
}

/** Runs `command` on a1, and joins the node with the token that it prints. */
async function admit(command: string, node: Node, starting: readonly Node[]): Promise<void> {
  await machines.must("a1", `${command} >/opt/lab/${node} 2>&1 &`)
  const printed = () => read("a1", node).join("\n")
  const wait = { what: "a token", limit: 90_000, interval: pace, instead: printed }
  await machines.must(node, await waitFor(wait, () => /quorumbeat join qb1.*/.exec(printed())?.[0]))
  for (const each of starting) await start(each, agent)
  await expect
    .poll(async () => (await machines.status("a1"))?.status, patiently)
    .toMatchObject({ ring: { members: expect.arrayContaining([node]) }, rights: { voice: { held: true } } })
}

it("[S43] scripts get the same calls as under keepalived, and the address is on the same nodes", async () => {
  for (const node of nodes) await start(node, keepalived)
  const theirs = await observe(keepalived)
  expect(theirs[0]?.calls[2]?.[0]).toEqual([
    "65534:1 addresses=0 [general][/b*][$(hostname)][two words][http://localhost/health;full=1][a|b][INSTANCE][web][BACKUP][10]",
  ])
  for (const node of nodes) await boot(node)
  forget("general", "single", "arguments")

  const inputs = nodes.map(
    (node) => `${node}=/opt/lab/keepalived.conf --link ${node}=${machines.of(node).address}`,
  )
  await machines.must(
    "a1",
    `quorumbeat import keepalived ${inputs.join(" ")} --shared-data no
    sed 's,/opt/lab/check,/opt/lab/stopper.sh,; /^keepalived =/d' draft.toml >stopper.toml`,
  )
  await admit("quorumbeat init --draft draft.toml", "a2", ["a1", "a2"])
  await admit("quorumbeat invite", "a3", ["a3"])
  expect(await machines.on("a1", "quorumbeat import apply stopper.toml --yes")).toMatchObject({
    status: 1,
    output: expect.stringContaining("stopper.sh stops keepalived"),
  })
  await machines.must("a1", "quorumbeat import apply draft.toml --yes")
  expect(await observe(agent)).toEqual(theirs)
}, 900_000)
