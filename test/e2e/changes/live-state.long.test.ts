// [H21] Random sequences of live changes, each compared with a fresh start, and [R13] a shutdown with slow stops.
// `SEED=n` repeats a sequence, and `SEEDS=n` sets how many are tried.

import { spawn } from "node:child_process"
import { randomInt } from "node:crypto"
import { expect, it, onTestFinished } from "vitest"
import { createRandom, draw } from "../../../node-agent/core/step/random.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { timeout as waitLimit } from "../lab.ts"
import { ChangingLab } from "./live-state/changing-lab.ts"
import { type Change, emptyPlan } from "./live-state/plan.ts"

const notifySocket = ({ directory }: { readonly directory: string }): string => `${directory}/notify`
const changing = new ChangingLab("lsl", emptyPlan, (node) => ({ NOTIFY_SOCKET: notifySocket(node) }))
const { lab } = changing
const timeout = 300_000

const first = Number(process.env.SEED ?? randomInt(1e9))
const count = Number(process.env.SEEDS ?? (process.env.SEED === undefined ? 4 : 1))
const seeds = Array.from({ length: count }, (_, index) => first + index)

it.each(seeds)("[H21] after twenty random changes, SEED=%i", { timeout }, async (seed) => {
  const random = createRandom(seed)
  const below = (bound: number): number => Math.floor(draw(random) * bound)
  const someService = (): Change => {
    const kind = (["job", "address", "clone"] as const)[below(3)] ?? "job"
    const nodes = [["a1", "a2"], ["a1"], ["a2"]][below(3)] ?? []
    const service = below(3) === 0 ? undefined : { kind, nodes, variant: 1 + below(3) }
    return { services: { [`${kind}${1 + below(2)}`]: service } }
  }
  const kinds: readonly (() => Change)[] = [
    ...Array.from({ length: 7 }, () => someService),
    () => ({ hasSecondLink: below(3) > 0 }),
    () => ({ hasDisk: below(3) > 0 }),
    () => ({ hasThirdNode: below(3) > 0 }),
    () => ({ watchdog: below(3) }),
    () => ({ fence: below(3) }),
  ]
  await changing.expectAsAfterStart(Array.from({ length: 20 }, () => kinds[below(kinds.length)]?.() ?? {}))
})

it("[H21] after everything that was added is removed again", { timeout }, async () => {
  const address1 = { kind: "address", nodes: ["a1", "a2"], variant: 1 } as const
  await changing.expectAsAfterStart([
    { services: { address1 }, hasSecondLink: true, hasDisk: true, hasThirdNode: true, watchdog: 1, fence: 1 },
    { ...emptyPlan, services: { address1: undefined } },
  ])
})

it("[R13] [H22] stops that a live change made slow are waited for, also by systemd", {
  timeout,
}, async () => {
  const nodes = ["a2", "a1"]
  await changing.startWith(emptyPlan)
  await changing.change({ services: { job1: { kind: "job", nodes, variant: 1 } } })
  await changing.change({
    services: {
      job1: { kind: "job", nodes, variant: 1, stopSeconds: 35 },
      clone1: { kind: "clone", nodes, variant: 1, stopSeconds: 12 },
    },
  })
  const until = (what: string, holds: () => boolean) =>
    waitFor({ what, limit: waitLimit }, () => holds() || undefined)
  await until("both on a2", () => changing.runsOn("job1", "a2") && changing.runsOn("clone1", "a2"))
  const agent = lab.agent("a2")
  const systemd = spawn("socat", ["-u", `UNIX-RECV:${notifySocket(agent.node)}`, "-"])
  onTestFinished(() => void systemd.kill())
  let reported = ""
  systemd.stdout.on("data", (text) => {
    reported += text
  })
  const pid = agent.launcherPid
  await agent.stop(120_000)
  await until("the exit status", () => lab.exitStatus(pid) !== undefined)
  expect(lab.exitStatus(pid)).toBe(0)
  expect(["job1", "clone1"].filter((name) => changing.runsOn(name, "a2"))).toEqual([])
  expect(reported.match(/EXTEND_TIMEOUT_USEC=60000000/g)?.length).toBeGreaterThan(5)
  await until("the service on a1", () => changing.runsOn("job1", "a1"))
})
