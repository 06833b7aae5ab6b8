/** The two notifications of a test. */
import type { WallTime } from "../../../../protocol/units.ts"
import { incidentId } from "../incident.ts"
import type { Notification, NotifiedIncident } from "../notification.ts"

/** `node` is the sender, unless that is the witness. */
export function testNotifications(
  cluster: string,
  receiver: string,
  now: WallTime,
  node?: string,
): [Notification, Notification] {
  const id = incidentId(cluster, "test", receiver, `${now}${node ?? ""}`)
  const incident: NotifiedIncident = {
    id,
    phase: "open",
    kind: "test",
    severity: "info",
    subject: `receiver ${receiver}`,
    title: "this is a test, nothing is wrong",
    detail: `sent ${node ? `from ${node} ` : ""}by quorumbeat alerts test; the next notification resolves it`,
    site: undefined,
    node: undefined,
    openedAt: now,
    resolvedAt: undefined,
    acknowledgedBy: undefined,
  }
  const opened: Notification = {
    id: `${id.slice(0, 16)}-${receiver}-test-trigger`,
    action: "trigger",
    cluster,
    receiver,
    dedupKey: `${cluster}:${id}`,
    incidents: [incident],
    omitted: 0,
    repeat: 0,
    escalation: 0,
    at: now,
    link: undefined,
    test: true,
  }
  const ended: Notification = {
    ...opened,
    id: `${id.slice(0, 16)}-${receiver}-test-resolve`,
    action: "resolve",
    incidents: [{ ...incident, phase: "resolved", resolvedAt: now }],
  }
  return [opened, ended]
}
