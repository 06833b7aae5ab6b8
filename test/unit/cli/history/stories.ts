/** Histories of a cluster with the nodes a1, a2 and a3 and the service web, written entry by entry. */
import type { Source } from "../../../../node-agent/cli/history/gather.ts"
import { pastOfNodes } from "../../../../node-agent/cli/history/past.ts"
import type { Change } from "../../../../node-agent/cli/history/sentences.ts"
import type { HistoryEntry } from "../../../../node-agent/control/history/history.ts"
import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import type { StartSteps } from "../../../../protocol/events/start-steps.ts"
import { wallTime } from "../../../../protocol/units.ts"
import type { Past } from "../../../../worker/portable/dashboard/timeline/model.ts"

export const config = {
  sites: [{ name: "north" }],
  nodes: ["a1", "a2", "a3"].map((name, index) => ({ id: index + 1, name, site: "north" })),
  services: [{ name: "web" }],
  tickets: [],
} as unknown as ClusterConfig

export function change(
  at: number,
  what: Change["what"],
  subject: string,
  fromTo: string,
  more = {},
): HistoryEntry {
  const [from = "", to = ""] = fromTo.split(">")
  return { at_ms: wallTime(at), kind: "change", change: { what, subject, from, to, more } }
}

export function event(at: number, id: string, kind: string, subject: string, detail = ""): HistoryEntry {
  return { at_ms: wallTime(at), kind: "event", event: { id, kind, subject, severity: "info", detail } }
}

export function command(at: number, what: string): HistoryEntry {
  return { at_ms: wallTime(at), kind: "command", command: { by: "ada", what, result: "done" } }
}

export function runs(at: number, owner: string, from = "starting"): HistoryEntry {
  return change(at, "service", "web", `${from}>running`, { OWNER: owner, EPOCH: `e-${owner}` })
}

export function started(at: number, node: string, start: StartSteps): HistoryEntry {
  const change = { what: "start", subject: "web", from: "", to: node, more: {}, start } as const
  return { at_ms: wallTime(at), kind: "change", change }
}

/** The first status of an agent: all nodes are members, and a1 runs the service. */
export function whole(at: number): readonly HistoryEntry[] {
  return [
    change(at, "view", "north", ">1.1.1", { MEMBERS: "a1 a2 a3" }),
    change(at, "voice", "north", ">held"),
    runs(at, "a1", ""),
  ]
}

export function withoutA1(at: number): readonly HistoryEntry[] {
  return [
    change(at, "view", "north", "1.1.1>2.2.1", { MEMBERS: "a2 a3" }),
    change(at, "service", "web", "running>stopped", { OWNER: "" }),
    change(at, "whereabouts", "web", "here>nowhere"),
  ]
}

/** a1 is last heard at 100 s, and a2 runs the service 640 ms later. */
export function failover(promised: number): readonly HistoryEntry[] {
  const steps = [
    { step: "noticed", at_ms: 100_300, detail: "successor-silent" },
    { step: "membership", at_ms: 100_312, detail: "2" },
    { step: "assigned", at_ms: 100_400 },
    { step: "running", at_ms: 100_640 },
  ] as const
  const loss = { kind: "node", name: "a1", heard_at_ms: 100_000, promised_ms: promised } as const
  return [...whole(0), ...withoutA1(100_312), started(100_640, "a2", { loss, steps }), runs(100_640, "a2")]
}

export function sourcesOf(histories: Readonly<Record<string, readonly HistoryEntry[]>>): readonly Source[] {
  return Object.entries(histories).map(([name, entries]) => ({ name, entries }))
}

export function pastOf(histories: Readonly<Record<string, readonly HistoryEntry[]>>): Past {
  return pastOfNodes(sourcesOf(histories), config, { from: 0, until: 1_000_000 })
}
