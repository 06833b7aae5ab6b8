// A pair with the real keepalived and a pair that is imported from its files go through the same faults, side by side.

import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { isDeepStrictEqual } from "node:util"
import { expect, it, onTestFinished } from "vitest"
import { pace, waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { foregroundKeepalived } from "../../support/migration/keepalived.ts"
import { addressOf, habitFiles, habits, steps } from "../../support/migration/keepalived-habits.ts"
import { PageMachines } from "../../support/pages/machines.ts"

const nodes = ["a1", "a2"] as const
type Node = (typeof nodes)[number]
type Product = "keepalived" | "quorumbeat"

const keepalived = `cd /; ${foregroundKeepalived} -P -f /opt/lab/keepalived.conf -p /run/lab.pid -r /run/lab-vrrp.pid >>/opt/lab/log 2>&1 &`
const relay = `${process.execPath} ${join(import.meta.dirname, "../../support/migration/mail-relay.ts")}`
const failX = "cd /opt/lab; touch x x-on-$(hostname); echo 1 >flag; ip link set up1 down"
const repair = "cd /opt/lab; rm x y x-on-*; echo 0 >flag; ip link set up1 up"
/** In ms. Longer than a check with its settle time takes to move a service. */
const quietTime = 7_000

it("[CK13] each habit puts its address on the same nodes as under keepalived", async () => {
  const [theirs, ours] = [await pair("keepalived"), await pair("quorumbeat")]
  await Promise.all([startKeepalived(theirs), startImported(ours)])
  await Promise.all([follow(theirs, "keepalived"), follow(ours, "quorumbeat")])
  const calls = (machines: PageMachines) => new Set(read(machines, "a2", "arguments").trim().split("\n"))
  expect.soft(calls(ours)).toEqual(calls(theirs))
  expect.soft(read(theirs, "a2", "mail")).toMatch(/RCPT TO:<ops@example.com>.*Entering MASTER/s)
  await expect.poll(() => read(ours, "a2", "mail"), { timeout: 90_000 }).toMatch(/FIRING.*node a1 is down/)
}, 900_000)

async function pair(product: Product): Promise<PageMachines> {
  const workplace = await createWorkplace(`habits-${product}`)
  const machines = new PageMachines(workplace, ["own", ...nodes], { disks: { lab: {} } })
  onTestFinished(async ({ task }) => {
    await machines.end()
    if (task.result?.state === "fail") process.stderr.write(`logs and traces: ${workplace.directory}\n`)
    else removeWorkplace(workplace)
  })
  await machines.start("witness.example")
  for (const node of nodes) {
    const folder = machines.of(node).folder("lab")
    for (const [name, text] of Object.entries(habitFiles))
      writeFileSync(join(folder, name), text, { mode: text.startsWith("#!") ? 0o755 : 0o644 })
    await machines.must(
      node,
      `mkdir -p /opt/lab; mount --bind '${folder}' /opt/lab; chmod 777 /opt/lab
      ip link add up0 up type veth peer name up1; ip link set up1 up
      ${relay} >/opt/lab/mail &`,
    )
  }
  return machines
}

async function startKeepalived(machines: PageMachines): Promise<void> {
  await machines.must("a1", keepalived)
  await sleep(quietTime)
  await machines.must("a2", keepalived)
}

async function startImported(machines: PageMachines): Promise<void> {
  for (const name of ["own", ...nodes] as const) await machines.must(name, "apt install quorumbeat")
  await machines.must(
    "own",
    "quorumbeat keygen --witness witness.key; quorumbeat keygen --credential operator.credential",
  )
  await machines.startWitness()
  const credential = `--credential-file ${machines.of("own").folder("home")}/operator.credential`
  const printed = await machines.must(
    "a1",
    `quorumbeat import keepalived a1=/opt/lab/keepalived.conf a2=/opt/lab/keepalived.conf --shared-data no
    touch /opt/lab/init
    quorumbeat init --draft draft.toml --witness https://witness.example ${credential} >/opt/lab/init 2>&1 &`,
  )
  const instead = () => read(machines, "a1", "init")
  const wait = { what: "a token", limit: 60_000, interval: pace, instead }
  await machines.must("a2", await waitFor(wait, () => /quorumbeat join qb1.*/.exec(instead())?.[0]))
  for (const node of nodes) await machines.must(node, "quorumbeat agent >/opt/lab/log 2>&1 &")
  await expect
    .poll(async () => (await machines.status("a1"))?.status, { timeout: 90_000, interval: 250 })
    .toMatchObject({ ring: { members: nodes }, rights: { voice: { held: true } } })
  await machines.must("a1", /quorumbeat alerts add mail.*/.exec(printed)?.[0] ?? "false")
  expect(await machines.must("a1", "quorumbeat import apply draft.toml --yes")).not.toContain("tolerates")
}

async function follow(machines: PageMachines, product: Product): Promise<void> {
  const resume = (node: Node) =>
    machines.must(node, `rm /opt/lab/stop; ${product === "keepalived" ? keepalived : ""}`)
  const actions: Record<(typeof steps)[number], () => unknown> = {
    start: () => undefined,
    "a1 pauses": async () => {
      machines.of("a1").signal("SIGSTOP")
      await sleep(1_500)
      machines.of("a1").signal("SIGCONT")
    },
    "x fails on a1": () => machines.must("a1", failX),
    "y fails on a1 too": () => machines.must("a1", "touch /opt/lab/y"),
    "both fail on a2 too": () => machines.must("a2", `${failX}; touch y`),
    "a2 is repaired": () => machines.must("a2", repair),
    "a1 is repaired": () => machines.must("a1", repair),
    "a script stops keepalived on a1": () => machines.must("a1", "touch /opt/lab/stop"),
    "it stops keepalived on a2 too": () => machines.must("a2", "touch /opt/lab/stop"),
    "a1 returns": () => resume("a1"),
    "a2 returns": () => resume("a2"),
    "a1 loses its power": () => machines.cutPower("a1"),
  }
  for (const [index, step] of steps.entries()) {
    await actions[step]()
    // Only keepalived is restarted after its stop, which resets the count for `rise`.
    const compared = Object.entries(habits).filter(([name]) => name !== "rise" || !step.endsWith("returns"))
    const expected = compared.map(
      ([name, { holders, ours = holders }]) =>
        `${name} ${`11${product === "keepalived" ? holders : ours}2-112`[index]}`,
    )
    const seen = (): readonly string[] => {
      const shown = nodes.map((node) => machines.of(node).ip("addr show dev eth0"))
      return compared.map(([name]) => {
        const having = shown.flatMap((text, at) => (text.includes(`${addressOf(name)}/`) ? at + 1 : []))
        return `${name} ${having.join("") || "-"}`
      })
    }
    await sleep(quietTime)
    for (let tries = 0; tries < 45 && !isDeepStrictEqual(seen(), expected); tries += 1) await sleep(1_000)
    expect.soft(seen(), `${product}: ${step}`).toEqual(expected)
  }
}

function read(machines: PageMachines, node: Node, name: string): string {
  return readFileSync(join(machines.of(node).folder("lab"), name), "utf8")
}
