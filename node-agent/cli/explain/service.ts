/** `quorumbeat explain SERVICE`: why a service runs where it runs, or why it does not. */
import { existsSync, readdirSync, readFileSync, rmSync } from "node:fs"
import { join } from "node:path"
import { elapsed, type Instant, instant, wallTime } from "../../../protocol/units.ts"
import type { CloneStatus } from "../../core/service/clones.ts"
import type { NodeStatus } from "../../core/status.ts"
import { type FlightRecord, parseFlightRecord } from "../../host/flight/record.ts"
import { lastTakeover, type Takeover } from "../../host/flight/takeover.ts"
import { keepRecordAt } from "../agent-client.ts"
import { CommandFailure, exitStatus } from "../command.ts"
import { duration } from "../status/words.ts"
import { timeText } from "../time.ts"

type Service = NodeStatus["services"][number]

export interface Where {
  readonly runtimeDirectory: string
  readonly stateDirectory: string
}

/** `at` is an instant of the wall clock; undefined: now. */
export async function explainService(
  { outlook = [] }: NodeStatus,
  service: Service,
  { runtimeDirectory, stateDirectory }: Where,
  at: number | undefined,
): Promise<readonly string[]> {
  const lines = at === undefined ? presentLines(service, outlook) : []
  const record = at === undefined ? await presentRecord(runtimeDirectory) : recordOf(stateDirectory, at)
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
      `It got no other node since ${timeOf(beginOf(record))}. \`quorumbeat history --service ${service.name}\` goes further back.`,
    ]
  return [...lines, ...(lines.length === 0 ? [] : [""]), ...takeoverLines(service.name, takeover, timeOf)]
}

function presentLines(
  { name, state, owner, reason, unable = [], preferred }: Service,
  outlook: NonNullable<NodeStatus["outlook"]>,
): readonly string[] {
  const next = outlook.find(({ service }) => service === name)
  const where =
    owner === undefined
      ? `${name} runs nowhere at this site: it is ${state}`
      : `${name} is ${state} on ${owner}`
  return [
    `${where}${reason === undefined ? "" : `, because: ${reason}`}.`,
    ...preferenceLines(preferred, owner),
    ...unable.map(({ node, detail }) => `${node} cannot run it: ${detail}.`),
    ...(next?.next_node === undefined ? [] : [`If ${owner} is lost, ${next.next_node} runs it.`]),
  ]
}

function preferenceLines(preferred: string | undefined, owner: string | undefined): readonly string[] {
  if (preferred === undefined) return []
  const then = preferred === owner ? "" : `, and it returns there as soon as ${preferred} is able to run it`
  return [`An operator moved it to ${preferred}${then}.`]
}

/** A clone has no owner, and its record says nothing that its state does not. */
export function cloneLines({ name, instances }: CloneStatus): readonly string[] {
  return [
    `${name} is a clone: it runs on all its nodes at once.`,
    ...instances.map(
      ({ node, state, reason }) => `${node}: ${state}${reason === "" ? "" : `, because: ${reason}`}`,
    ),
  ]
}

function beginOf({ segments }: FlightRecord): Instant {
  return segments[0]?.steps[0]?.at ?? instant(0)
}

/** The account of a takeover, with what took the longest. */
function takeoverLines(
  service: string,
  { from, to, epoch, lastHeard, left, view, assignedAt, ranAt }: Takeover,
  timeOf: (at: Instant) => string,
): readonly string[] {
  const begin = lastHeard !== undefined && left !== undefined ? lastHeard : (left?.at ?? assignedAt)
  const after = (at: Instant): string => `+${duration(Math.max(elapsed(begin, at), 0))}`.padStart(9)
  const waited = view === undefined ? 0 : Math.max(elapsed(view.at, view.activeAt), 0)
  const parts: readonly Part[] =
    left === undefined || view === undefined
      ? []
      : [
          {
            took: elapsed(begin, left.at),
            what: "to notice it",
            advice: "A faster profile sends heartbeats more often.",
          },
          {
            took: elapsed(left.at, view.at),
            what: "to agree on a new membership",
            advice: "Look at the round trips of the links (quorumbeat ping --all).",
          },
          {
            took: waited,
            what: "to wait for leases of the former membership",
            advice: "A faster profile has shorter leases.",
          },
          view.quorum === "needs-witness"
            ? {
                took: elapsed(view.activeAt, assignedAt),
                what: "to get the witness's vote",
                advice: "With a third node, the site needs no vote of the witness.",
              }
            : {
                took: elapsed(view.activeAt, assignedAt),
                what: `to prove that ${from} had stopped, or to start services that come before`,
                advice: "Look at `proof`, fence devices and `after` of the service.",
              },
          ...(ranAt === undefined
            ? []
            : [
                {
                  took: elapsed(assignedAt, ranAt),
                  what: "to start the service",
                  advice: "Its resources need this time.",
                },
              ]),
        ]
  const longest = parts.toSorted((a, b) => b.took - a.took)[0]
  return [
    `${timeOf(assignedAt)}  ${service} went ${from === undefined ? "" : `from ${from} `}to ${to}:`,
    ...(left === undefined || lastHeard === undefined
      ? []
      : [`${after(lastHeard)}  ${from} was heard for the last time`]),
    ...(left === undefined ? [] : [`${after(left.at)}  the ring ended: ${left.reason}`]),
    ...(left === undefined || view === undefined
      ? []
      : [
          `${after(view.at)}  ${view.members.join(", ")} became the new membership, ${quorumWords[view.quorum]}`,
          ...(waited === 0 ? [] : [`${after(view.activeAt)}  leases of the former membership had ended`]),
        ]),
    `${after(assignedAt)}  ${service} was assigned to ${to} (epoch ${epoch})`,
    ranAt === undefined ? "           it did not run within this record" : `${after(ranAt)}  it ran`,
    ...(longest === undefined
      ? []
      : [`Most of the time (${duration(longest.took)}) went by ${longest.what}. ${longest.advice}`]),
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

/** The agent's memory, which it writes to a file for this. */
async function presentRecord(runtimeDirectory: string): Promise<FlightRecord> {
  const path = await keepRecordAt(runtimeDirectory)
  try {
    return readRecord(path)
  } finally {
    rmSync(path, { force: true })
  }
}

function readRecord(path: string): FlightRecord {
  const record = parseFlightRecord(readFileSync(path))
  if (record.kind === "error") throw new CommandFailure(exitStatus.failed, `${path}: ${record.error}`)
  return record.value
}

/** The first record that was kept after that time. */
function recordOf(stateDirectory: string, at: number): FlightRecord {
  const folder = join(stateDirectory, "blackbox")
  const names = (existsSync(folder) ? readdirSync(folder) : [])
    .filter((name) => name.endsWith(".flight"))
    .toSorted()
  for (const name of names) {
    const record = readRecord(join(folder, name))
    const { wall, monotonic } = record.heading
    if (wall >= at && wall - (monotonic - beginOf(record)) <= at) return record
  }
  throw new CommandFailure(
    exitStatus.failed,
    `${folder}: no flight record is of that time. \`quorumbeat history\` says what happened`,
  )
}
