/** Makes the draft and the ledger from the texts of ha.cf and haresources. Does no I/O. */
import { profiles } from "../../../../protocol/configuration/profiles.ts"
import { isSpareText } from "../../../../protocol/configuration/spare-links.ts"
import { usageFailure } from "../../../host/output.ts"
import { watchdogSeconds } from "../../config/text/service-text.ts"
import type { BlockDevices } from "../block-devices.ts"
import {
  type Draft,
  type GivenLinks,
  type Imported,
  type Input,
  inputFailure,
  reviewsOf,
  withoutReview,
} from "../draft.ts"
import { draftText } from "../draft-text.ts"
import { toleranceFor } from "../profile.ts"
import { errorOf } from "../validity.ts"
import { truthOf } from "../values.ts"
import { fencingOf, watchdogKeys } from "./fencing.ts"
import { HaCf } from "./ha-cf.ts"
import { groupsOf } from "./haresources.ts"
import { type Host, hostsOf, nodesOf } from "./nodes.ts"
import { placementOf } from "./placement.ts"
import type { Scripts } from "./resources.ts"
import { servicesOf } from "./services.ts"

export interface HeartbeatFiles {
  readonly haCf: Input
  /** The ha.cf of the other node, if it differs. */
  readonly second?: (Input & { readonly node: string }) | undefined
  /** Read only if Pacemaker is off, because the file need not exist otherwise. */
  haresources(): Input
  readonly scripts: Scripts
  /** Those of this machine. */
  readonly devices?: BlockDevices
}

/** Heartbeat's, in ms. */
const deadtimeDefault = 30_000

export function translateHeartbeat(files: HeartbeatFiles, links: GivenLinks): Imported {
  const haCf = new HaCf([files.haCf, files.second ?? []].flat())
  refusePacemaker(haCf)
  const hosts = checkedHosts(haCf, files, links)
  const haresources = files.haresources()
  const groups = groupsOf(haresources)
  if (groups.length === 0)
    throw usageFailure(`${haresources.file}: found no resources, so there is nothing to import`)
  const deadtime = haCf.duration("deadtime") ?? deadtimeDefault
  const { checks, keys: placement } = placementOf(haCf, deadtime)
  const { fences, isComplete: isFenced } = fencingOf(haCf, hosts)
  const nodes = nodesOf(haCf, hosts, links)
  const timed = withTolerance(
    { cluster: undefined, nodes, checks, services: [], fences, questions: [] },
    haCf,
    deadtime,
  )
  const { lease } = profiles[timed.profile === undefined ? "industrial" : "relaxed"]
  const seconds = watchdogSeconds(timed.timings?.lease_ms ?? lease)
  const watchdogs = watchdogKeys(haCf, hosts, seconds)
  const draft = { ...timed, nodes: nodes.map((node, index) => ({ ...node, keys: watchdogs[index] ?? {} })) }
  const error = errorOf(draftText(draft))
  if (error !== undefined) throw usageFailure(`${files.haCf.file}: the nodes cannot be imported: ${error}`)
  const { services, ledger } = servicesOf(groups, {
    draft,
    hosts,
    scripts: files.scripts,
    local: hosts.some(({ uname }) => files.devices?.areOf(uname)) ? files.devices : undefined,
    placement,
    isFenced,
  })
  const entries = [...haCf.entries(), ...ledger]
  return {
    draft: { ...draft, services, questions: [...haCf.questions, ...reviewsOf(entries)] },
    ledger: entries,
  }
}

function refusePacemaker(haCf: HaCf): void {
  const directive = haCf.setting("crm", "pacemaker")
  if (directive === undefined || truthOf(directive.values[0]) === false) return
  throw inputFailure(
    directive,
    "Pacemaker manages the resources of this cluster, and Heartbeat ignores haresources. Save them with `cibadmin --query > cib.xml`, " +
      "and use `quorumbeat import pacemaker corosync.conf cib.xml`. docs/how-to/migrate/heartbeat.md has the corosync.conf that it needs",
  )
}

function checkedHosts(
  haCf: HaCf,
  { haCf: { file }, second }: HeartbeatFiles,
  links: GivenLinks,
): readonly Host[] {
  const hosts = hostsOf(haCf, second?.node)
  const names = hosts.map(({ name }) => name)
  if (names.length === 0)
    throw usageFailure(`${file}: found no line \`node NAME\`; expected ha.cf first, and then haresources`)
  const unknown = [...links.keys(), second?.node ?? []].flat().find((name) => !names.includes(name))
  if (unknown !== undefined)
    throw usageFailure(`${file} has no node ${unknown}; its nodes are ${names.join(", ")}`)
  return hosts
}

/** In ms. The shortest pause for which a draft has timings of its own. */
const pauseWithSerialMin = 1_000
/** In ms. The last is enough for 9600 baud. */
const serialAllowances = [0, 500, 1_000, 1_500, 2_000]

/** A slow serial line needs a longer lease (SPEC T18), and votes last several leases (T10, T11). */
function withTolerance(draft: Draft, haCf: HaCf, deadtime: number): Draft {
  const hasSerial = draft.nodes.some(({ links }) => links.some(isSpareText))
  const pause = hasSerial ? Math.max(deadtime, pauseWithSerialMin) : deadtime
  const { profile, timings, reason, questions } = toleranceFor(pause)
  haCf.note(haCf.all("deadtime", "keepalive"), "changed", withoutReview(reason))
  haCf.questions.push(...questions)
  const plain = { ...draft, profile, timings }
  if (!hasSerial) return plain
  haCf.questions.push(
    "the default profile needs 115200 baud on a serial line. If you choose it, change the speed in `links` too.",
  )
  const { lease_ms = 0, voice_ttl_ms = 0, mandate_ttl_ms = 0 } = timings ?? {}
  const longer = serialAllowances.map((more) => ({
    ...plain,
    timings: {
      ...timings,
      lease_ms: lease_ms + more,
      voice_ttl_ms: voice_ttl_ms + 4 * more,
      mandate_ttl_ms: mandate_ttl_ms + 4 * more,
    },
  }))
  return longer.find((candidate) => errorOf(draftText(candidate)) === undefined) ?? plain
}
