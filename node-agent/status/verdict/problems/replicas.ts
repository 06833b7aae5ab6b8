/** Problems of services with replicas. */
import { noSpace, writesMissing } from "../../../core/step/replica.ts"
import type { NodeStatus } from "../../report/status.ts"
import {
  type Advised,
  type Detailed,
  entry,
  givenRemedy,
  type OfNode,
  type OfService,
  pages,
  pagesOneOf,
  type Target,
} from "./entry.ts"
import { excused, nodeTarget, serviceIn, serviceTarget, theService } from "./targets.ts"

/** A replica that only lags has no `topic`. */
type Note = OfService & OfNode & Detailed & Advised & { topic?: string }
type Exposure = OfService & Detailed & Advised & { cause: string }

export const replicaProblems = {
  "primary-down": entry<
    OfService & Detailed & Advised & { node: string | undefined; site: string | undefined }
  >({
    means: "The primary is down, and keeps its role.",
    severity: "outage",
    text: ({ service, site, node, detail }) =>
      `service ${service} ${site ? `at site ${site}` : `on ${node}`}: ${detail}`,
    fix: givenRemedy,
    paging: pagesOneOf(
      ["replica-fault"],
      (data, status) => serviceTarget(data.site ? undefined : "replica-fault", data, status),
      excused,
    ),
  }),
  "data-refused": entry<OfService & Detailed>({
    means: "The membership has no quorum, and none of its nodes has data that could be promoted.",
    severity: "outage",
    text: ({ service, detail }) => `service ${service} could not start even with quorum: ${detail}`,
    fix: () =>
      "Bring back a node that has all writes, or repair the connection to it. If there is none, follow docs/how-to/recover/database.md once the site has quorum.",
    paging: pages("service-down", theService),
  }),
  "replica-note": entry<Note>({
    means: "An instance has a fault, or has not caught up. Missing writes and a lack of space are critical.",
    severity: "warning",
    isCritical: ({ topic }) => topic === writesMissing || topic === noSpace,
    joinedBy: "node",
    text: ({ service, node, detail }) => `service ${service} on ${node}: ${detail}`,
    fix: givenRemedy,
    paging: pagesOneOf(
      ["replica-fault", "writes-missing", "service-full"],
      noteTargets,
      `while it catches up, ${excused}`,
    ),
  }),
  "writes-wait": entry<OfService & { count: number }>({
    means: "Writes wait for more replicas.",
    severity: "critical",
    text: ({ service, count }) =>
      `writes to service ${service} are blocked: ${count} more ${count === 1 ? "replica has" : "replicas have"} to be in sync`,
    fix: () =>
      'Bring back its other nodes, and let them catch up. To accept writes on one node, remove alone = "wait".',
    paging: pages("service-waits", theService),
  }),
  "writes-stalled": entry<OfService & Detailed & { witnessCounts: boolean }>({
    means: "Writes wait for another site.",
    severity: "critical",
    text: ({ service, detail }) => `writes to service ${service} are blocked: ${detail}`,
    fix: ({ witnessCounts }) =>
      witnessCounts
        ? "Repair the link between the sites, or the connection to the witness."
        : "Bring back another site of the ticket, or the link to it.",
    paging: pages("service-stalled", theService),
  }),
  "site-loss": entry<Exposure>({
    means: "A service is not known to survive the loss of its site.",
    severity: "warning",
    text: ({ service, detail }) => `service ${service}: site loss ${detail}`,
    fix: givenRemedy,
    paging: pagesOneOf(
      ["service-exposed"],
      exposureTarget,
      "during planned work, or where the service does not run",
    ),
  }),
}

function noteTargets(
  note: Note,
  status: NodeStatus,
): readonly Target<"replica-fault" | "writes-missing" | "service-full">[] {
  if (note.topic === writesMissing) return [nodeTarget("writes-missing", note, status)]
  const fault = serviceTarget(note.topic === undefined ? undefined : "replica-fault", note, status)
  // The warning stays open, because its resolution would read as a repair.
  return note.topic === noSpace ? [serviceTarget("service-full", note, status), fault] : [fault]
}

function exposureTarget({ service, cause }: Exposure, status: NodeStatus): Target<"service-exposed"> {
  if (["standby", "maintenance", "stopped"].includes(cause)) return { subject: service, isPlanned: true }
  const runsHere = serviceIn(status, service)?.state === "running"
  return serviceTarget(runsHere ? "service-exposed" : undefined, { service }, status)
}
