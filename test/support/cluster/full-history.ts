/** SQL that gives a cluster at the witness the largest history that it keeps: one past node failure after another. */
import { wallTime } from "../../../protocol/units.ts"
import type { Incident } from "../../../worker/portable/alerts/incident.ts"
import type { Notification } from "../../../worker/portable/alerts/notification.ts"

/** As in docs/reference/limits.md. */
export const fullHistory = {
  events: 5_000,
  incidents: 2_000,
  letters: 2_000,
  changes: 1_000,
  silences: 199,
} as const

const minute = 60_000
/** Replaced in each row. */
const [id, at] = ["ID_OF_THE_ROW", wallTime(1_111_111_111_111)]
const subject = {
  kind: "node-down",
  severity: "critical",
  subject: "node a2",
  title: "node a2 is down",
} as const
const detail = "reported by site a, ring sequence 257"

const incident: Incident = {
  ...{ id, ...subject, detail, phase: "resolved", acknowledged: undefined, count: 1 },
  labels: {
    cluster: "old",
    kind: "node-down",
    severity: "critical",
    subject: "node a2",
    site: "a",
    peer: "",
    node: "a2",
  },
  ...{ since: at, openedAt: at, dueAt: undefined, resolvedAt: at, beginnings: [at] },
  notes: [{ at, receiver: "oncall", text: "sent" }],
}

const notification: Notification = {
  ...{ id, action: "trigger", cluster: "old", receiver: "oncall", dedupKey: `old:${id}`, at },
  ...{ omitted: 0, repeat: 0, escalation: 0, link: undefined, test: false },
  incidents: [
    {
      id,
      ...subject,
      detail,
      phase: "open",
      site: "a",
      node: "a2",
      openedAt: at,
      resolvedAt: undefined,
      acknowledgedBy: undefined,
    },
  ],
}

/** One entry a minute in each table, the newest of them a minute before `until`. */
export function fullHistorySql(until: number): readonly string[] {
  const json = (value: object): string =>
    `replace(replace('${JSON.stringify(value)}', '${id}', id), '${at}', at)`
  const fill = (table: keyof typeof fullHistory, columns: string): string =>
    `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${fullHistory[table]}) ` +
    `INSERT INTO ${table} SELECT ${columns} ` +
    `FROM (SELECT printf('%08x%024x', i * 2654435761 % 4294967296, i) AS id, ${Math.floor(until)} - i * ${minute} AS at FROM n) ORDER BY id`
  const log = json([{ at, ms: 120, status: 202, reason: "accepted" }])
  const silence = {
    id,
    kind: "silence",
    match: [],
    author: "Ada",
    reason: "reboot",
    startsAt: at,
    endsAt: at,
  }
  return [
    fill("events", `id, at, at, 'node-down', 'a2', 'critical', '${detail}', '{"site":"a","node":"a2"}'`),
    fill("incidents", `id, at, at, ${json(incident)}`),
    fill(
      "letters",
      `id, 'oncall', 'old:' || id, 'delivered', at, at, 1, 'full', 'accepted', ${json(notification)}, ${log}, NULL`,
    ),
    fill("changes", "at, id, 'Ada', 'acknowledge', id"),
    fill("silences", `id, ${json(silence)}`),
  ]
}
