// [H21] After live changes, a node has the files, gate, watchdog, monitors and sockets of one that started with the
// final file. Random sequences are in `live-state.long.test.ts`.

import { it } from "vitest"
import { ChangingLab } from "./live-state/changing-lab.ts"
import { type Change, changed, emptyPlan } from "./live-state/plan.ts"

const both = ["a1", "a2"]

const changes: readonly Change[] = [
  {
    services: {
      job1: { kind: "job", nodes: both, variant: 1 },
      job2: { kind: "job", nodes: both, variant: 1 },
      job3: { kind: "job", nodes: both, variant: 1 },
      web1: { kind: "address", nodes: both, variant: 1 },
      web2: { kind: "address", nodes: both, variant: 1 },
      clone1: { kind: "clone", nodes: both, variant: 1 },
      clone2: { kind: "clone", nodes: both, variant: 1 },
    },
    ...{ hasSecondLink: true, hasDisk: true, watchdog: 1, fence: 1 },
  },
  {
    services: {
      job2: { kind: "job", nodes: ["a2"], variant: 2 },
      job3: undefined,
      web1: { kind: "address", nodes: ["a1"], variant: 2 },
      web2: undefined,
      clone1: { kind: "clone", nodes: both, variant: 2 },
      clone2: undefined,
    },
    ...{ hasThirdNode: true, watchdog: 2, fence: 2 },
  },
]

const changing = new ChangingLab("lst", changes.reduce(changed, emptyPlan))

it("[H21] after services, links, devices and a node were added, replaced and removed", {
  timeout: 240_000,
}, async () => {
  await changing.expectAsAfterStart(changes)
})
