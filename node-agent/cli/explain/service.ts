/** `quorumbeat explain SERVICE`: why a service runs where it runs, or why it does not. */

import { existsSync, readdirSync, readFileSync, rmSync } from "node:fs"
import { join } from "node:path"
import { elapsed, type Instant, instant, wallTime } from "../../../protocol/units.ts"
import type { CloneStatus } from "../../core/service/clones.ts"
import { type FlightRecord, parseFlightRecord } from "../../host/flight/record.ts"
import { lastTakeover, type Takeover } from "../../host/flight/takeover.ts"
import { failure, ignoreFailure, succeeded } from "../../host/output.ts"
import type { NodeStatus, ServiceEntry } from "../../status/report/status.ts"
import { doubtBetweenSites } from "../../status/verdict/links.ts"
import { checkLines } from "../../status/verdict/services/checks.ts"
import { idleAtHolder, standbyLines, standbysIn } from "../../status/verdict/whereabouts.ts"
import { duration, shownReason, timeText } from "../../status/verdict/words.ts"
import { keepRecordAt } from "../agent-client.ts"
import { agentFor } from "../site-agent.ts"

export interface Where {
  readonly runtimeDirectory: string
  readonly stateDirectory: string
}

/** `at` is a wall-clock time; undefined means now. */
export async function explainService(
  status: NodeStatus,
  service: ServiceEntry,
  { runtimeDirectory, stateDirectory }: Where,
  at: number | undefined,
): Promise<readonly string[]> {
  const holder =
    at === undefined ? await agentFor(runtimeDirectory, service.name).catch(ignoreFailure) : undefined
  const there = (await holder?.status())?.status
  const entry = there?.services.find(({ name }) => name === service.name)
  const lines = at === undefined ? currentLines(status, service) : []
  // A flight record covers only its own site.
  if (there !== undefined && entry !== undefined)
    return [
      ...lines,
      "",
      `Site ${there.node.site} reports:`,
      ...currentLines(there, entry),
      `\`quorumbeat history --service ${service.name}\` shows how it got there.`,
    ]
  const record = at === undefined ? await currentRecord(runtimeDirectory) : recordOf(stateDirectory, at)
  const until = instant(
    at === undefined ? Number.MAX_VALUE : record.heading.monotonic - (record.heading.wall - at),
  )
  const takeover = lastTakeover(record, service.name, until)
  const { wall, monotonic } = record.heading
  const timeOf = (moment: Instant): string => timeText(wallTime(wall - (monotonic - moment)))
  if (takeover === undefined)
    return [
      ...lines,
      "",
      `It has not moved since ${timeOf(beginOf(record))}. \`quorumbeat history --service ${service.name}\` goes further back.`,
    ]
  return [...lines, ...(lines.length === 0 ? [] : [""]), ...takeoverLines(service.name, takeover, timeOf)]
}

export function currentLines(status: NodeStatus, service: ServiceEntry): readonly string[] {
  const { name, state, owner, unable = [], failures = [], preferred } = service
  const reason = shownReason(service)
  if (service.reason_code === "no-ticket" && owner === undefined)
    return [
      placeElsewhere(service),
      ...standbyLines(standbysIn({ ...status, services: [service] }, doubtBetweenSites({ status }))).map(
        (line) => `This site is ${line}.`,
      ),
    ]
  const next = status.outlook?.find((each) => each.service === name)
  const hasFailed = failures.some(({ node }) => node === next?.next_node)
  const then = hasFailed ? "tries to run it, although it has failed there" : "runs it"
  const where =
    owner === undefined
      ? `${name} is not running at this site: it is ${state}`
      : `${name} is ${state} on ${owner}`
  return [
    `${where}${reason === undefined || where.endsWith(reason) ? "" : `, because: ${reason}`}.`,
    ...preferenceLines(preferred, owner),
    ...checkLines(status, name).map((line) => `Its ${line}.`),
    ...unable.map(({ node, detail }) => `${node} cannot run it: ${detail}.`),
    ...(next?.next_node === undefined ? [] : [`If ${owner} is lost, ${next.next_node} ${then}.`]),
  ]
}

/** Sites tell each other which services they run, but not on which node. */
function placeElsewhere({ name, active_site: site, at_holder: there }: ServiceEntry): string {
  const idle = idleAtHolder(there)
  if (idle !== undefined) return `${name} is ${idle}.`
  if (site !== undefined) return `${name} runs at site ${site}.`
  return (
    `${name} is not running at this site, because: this site does not hold the ticket. ` +
    "No other site reports that it runs it."
  )
}

function preferenceLines(preferred: string | undefined, owner: string | undefined): readonly string[] {
  if (preferred === undefined) return []
  const then = preferred === owner ? "" : `, and it fails back as soon as ${preferred} is able to run it`
  return [`An operator moved it to ${preferred}${then}.`]
}

/** A clone has no owner, and the flight record adds nothing to its status. */
export function cloneLines({ name, instances }: CloneStatus): readonly string[] {
  return [
    `${name} is a clone: it runs on all its nodes simultaneously.`,
    ...instances.map(
      ({ node, state, reason }) => `${node}: ${state}${reason === "" ? "" : `, because: ${reason}`}`,
    ),
  ]
}

function beginOf({ segments }: FlightRecord): Instant {
  return segments[0]?.steps[0]?.at ?? instant(0)
}

/** The timeline of a failover, and its longest phase. */
export function takeoverLines(
  service: string,
  { from, to, epoch, lastHeard, left, view, assignedAt, ranAt }: Takeover,
  timeOf: (at: Instant) => string,
): readonly string[] {
  const begin = lastHeard !== undefined && left !== undefined ? lastHeard : (left?.at ?? assignedAt)
  const after = (at: Instant): string => `+${duration(Math.max(elapsed(begin, at), 0))}`.padStart(9)
  const waited = view === undefined ? 0 : Math.max(elapsed(view.at, view.activeAt), 0)
  // An assignment may be ordered while the old leases run out (SPEC S33).
  const startsAt = instant(Math.max(assignedAt, view?.activeAt ?? assignedAt))
  const assigned = `${after(assignedAt)}  ${service} was assigned to ${to} (epoch ${epoch})`
  const expired =
    left === undefined || view === undefined || waited === 0
      ? []
      : [`${after(view.activeAt)}  the previous membership's leases expired`]
  const parts: readonly Part[] =
    left === undefined || view === undefined
      ? []
      : [
          {
            took: elapsed(begin, left.at),
            what: "detecting the failure",
            advice: "A faster profile sends heartbeats more often.",
          },
          {
            took: elapsed(left.at, view.at),
            what: "agreeing on a new membership",
            advice: "Check the round-trip times of the links (quorumbeat ping --all).",
          },
          {
            took: waited,
            what: "waiting for the previous membership's leases to expire",
            advice: "A faster profile has shorter leases.",
          },
          view.quorum === "needs-witness"
            ? {
                took: elapsed(view.activeAt, startsAt),
                what: "getting the witness's vote",
                advice: "With a third node, the site does not need the witness's vote.",
              }
            : {
                took: elapsed(view.activeAt, startsAt),
                what: `fencing ${from}, or starting services that are ordered before it`,
                advice: "Check the fence devices and the service's `proof` and `after`.",
              },
          ...(ranAt === undefined
            ? []
            : [
                {
                  took: elapsed(startsAt, ranAt),
                  what: "starting the service",
                  advice: "This is how long its resources take to start.",
                },
              ]),
        ]
  const longest = parts.toSorted((a, b) => b.took - a.took)[0]
  return [
    `${timeOf(assignedAt)}  ${service} moved ${from === undefined ? "" : `from ${from} `}to ${to}:`,
    ...(left === undefined || lastHeard === undefined
      ? []
      : [`${after(lastHeard)}  ${from} was last heard from`]),
    ...(left === undefined ? [] : [`${after(left.at)}  the ring ended: ${left.reason}`]),
    ...(left === undefined || view === undefined
      ? []
      : [
          `${after(view.at)}  ${view.members.join(", ")} became the new membership, ${quorumWords[view.quorum]}`,
        ]),
    ...(startsAt > assignedAt ? [assigned, ...expired] : [...expired, assigned]),
    ranAt === undefined
      ? "           the record ends before it was running"
      : `${after(ranAt)}  it was running`,
    ...(longest === undefined
      ? []
      : [`Most of the time (${duration(longest.took)}) was spent ${longest.what}. ${longest.advice}`]),
  ]
}

interface Part {
  readonly took: number
  readonly what: string
  readonly advice: string
}

const quorumWords = {
  "majority-alone": "with a majority of the votes",
  "needs-witness": "which needed the witness's vote",
  minority: "without quorum",
} as const

/** The agent's in-memory flight record, which it writes to a temporary file. */
async function currentRecord(runtimeDirectory: string): Promise<FlightRecord> {
  const path = await keepRecordAt(runtimeDirectory)
  try {
    return readRecord(path)
  } finally {
    rmSync(path, { force: true })
  }
}

function readRecord(path: string): FlightRecord {
  return succeeded(parseFlightRecord(readFileSync(path)), path)
}

/** The first saved record that covers the given time. */
function recordOf(stateDirectory: string, at: number): FlightRecord {
  const directory = join(stateDirectory, "blackbox")
  const names = (existsSync(directory) ? readdirSync(directory) : [])
    .filter((name) => name.endsWith(".flight"))
    .toSorted()
  for (const name of names) {
    const record = readRecord(join(directory, name))
    const { wall, monotonic } = record.heading
    if (wall >= at && wall - (monotonic - beginOf(record)) <= at) return record
  }
  throw failure(`${directory}: no flight record covers that time. \`quorumbeat history\` shows what happened`)
}
