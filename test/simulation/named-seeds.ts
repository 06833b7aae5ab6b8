/**
 * Seeds that once failed, with what was wrong and the rule that it broke. `npm run simulate -- --named` replays all of them, and
 * `npm test` the last ones.
 */
import { type RunResult, runSeed } from "./faults/run.ts"
import {
  allFaults,
  changingFaults,
  type FaultTable,
  gateFaults,
  harshFaults,
  quotaFaults,
  siteFaults,
} from "./faults/tables.ts"
import type { Ledger } from "./faults/topology.ts"

export interface NamedSeed {
  readonly seed: number
  readonly why: string
  readonly minutes?: number
  /** How far time daemons change the rate of clocks. */
  readonly adjustment?: number
  readonly ledger?: Ledger
  readonly isAged?: boolean
  readonly hasCosts?: boolean
  readonly hasDependent?: boolean
  readonly hasLiar?: boolean
  readonly isFast?: boolean
  readonly hasChecks?: boolean
  readonly hasSlowCopies?: boolean
  readonly hasFailingTargets?: boolean
  /** The faults of then: the harsh ones, if not said. With replicas, the seed draws them. */
  readonly table?: FaultTable
}

/** The newest last, unless a seed takes too long for `npm test`. */
export const namedSeeds: readonly NamedSeed[] = [
  { seed: 70, why: "[Q5] a coordinator whose role was on its way to another asked to be woken without end" },
  { seed: 36, why: "[A1] a site that voted for another lost its mandate without an event" },
  {
    seed: 2795262636,
    why: "[W6] a witness set back to before its first grant gave a voice again, under the tag of the first",
  },
  {
    seed: 2795265517,
    why: "[Q1] the checker took the margin of a service in a guest that had stood still for a breach",
  },
  {
    seed: 30283,
    minutes: 10,
    table: changingFaults,
    why: "[LC6] [P1] a site with the changed configuration from a file alone got no vote, and kept the others from theirs",
  },
  {
    seed: 280722,
    table: gateFaults,
    why: "[LC6] [P1] nodes of a site that had each learnt a change from the other site took each other for behind, for ever",
  },
  {
    seed: 300902,
    table: gateFaults,
    why: "[S1] a start of the simulated control process came after the stop that overtook it, and after its lease",
  },
  {
    seed: 301071,
    table: gateFaults,
    why: "[M3] the checker did not see a pledge that one of a higher epoch to the same site displaced in one step",
  },
  {
    seed: 311512,
    table: gateFaults,
    why: "[M11] [I2] a member that stood still counted a mandate that its view had given up, as it had not delivered that yet",
  },
  {
    seed: 311610,
    table: gateFaults,
    why: "[M3] the checker did not pass over a node that joined a guest that had stood still",
  },
  {
    seed: 306180,
    table: gateFaults,
    why: "[M2] [I2] a vote that waited for the memo was taken for the answer to a request of the asking node's next start",
  },
  {
    seed: 704406,
    table: gateFaults,
    why: "[I3] the checker did not pass over the epoch that a guest which had stood still brought into its next view",
  },
  {
    seed: 710507,
    table: gateFaults,
    why: "[M10] two sites that claimed in step took each other's vote for itself for out of reach, and neither stood back",
  },
  {
    seed: 400360,
    table: gateFaults,
    why: "[H5] the simulator left the lease file of a former start open, which the real agent closes",
  },
  {
    seed: 305351,
    table: gateFaults,
    why: "[M6] [I3] a member that was away brought along an old pledge, which was renewed after the site had voted for a higher epoch",
  },
  {
    seed: 305118,
    table: gateFaults,
    why: "[M6] [M3] a late request for an older epoch was answered while a vote for a higher one was being ordered",
  },
  {
    seed: 2795297281,
    why: "[M1] [I3] a node that was away brought back votes of an epoch below the one that its site had acted at since",
  },
  {
    seed: 300305,
    table: gateFaults,
    why: "[V12] [I3] a node that lost its record and one that was away made a majority, and acted at a lower epoch",
  },
  {
    seed: 920343,
    table: gateFaults,
    why: "[LC4] [I2] a member that was storing a change that is a fact did not bring its proposal into a view any more",
  },
  {
    seed: 200187,
    table: changingFaults,
    why: "[W6] [I2] a node that had never met the witness trusted a recreated one, against the rest of its site",
  },
  {
    seed: 502634,
    table: gateFaults,
    why: "[V12] [P1] the simulator lost a record that those who had not yet made a change active could not do without",
  },
  {
    seed: 710907,
    table: gateFaults,
    why: "[LC6] a node that lost its record, with the newest file, and one that was away for that change took each other for unchanged",
  },
  {
    seed: 612722,
    table: gateFaults,
    why: "[LC6] a node that took up a change while it gathered still counted joins of the old configuration: one view of two",
  },
  {
    seed: 700000027,
    table: allFaults,
    why: "a file moved a node to another site, and the former site could never agree on it",
  },
  {
    seed: 910000044,
    table: allFaults,
    why: "[LC6] one site made a change active, and the others, whose files had no witness, never took it",
  },
  {
    seed: 1300000391,
    table: siteFaults,
    why: "[LC12] a node waited for the file of another site, which its own site already had",
  },
  {
    seed: 1300000195,
    table: siteFaults,
    why: "[S27] a site whose node had lost its record never said that all its nodes have the new file",
  },
  {
    seed: 1640000541,
    table: siteFaults,
    why: "[S27] a service with an edited file waited for a new node that never started, against a live change",
  },
  {
    seed: 1800001173,
    table: siteFaults,
    adjustment: 0.1,
    why: "[M2] the vote of a node that the claimant's file had in another site counted as that site's",
  },
  {
    seed: 1830004046,
    table: siteFaults,
    adjustment: 0.1,
    why: "[V13] a live change put a node back into its site, and it still counted the votes of the other one",
  },
  {
    seed: 1850005093,
    table: siteFaults,
    adjustment: 0.1,
    why: "[V12] the simulator asked for the votes of a site by the file of a node that did not know it",
  },
  {
    seed: 1850008602,
    table: siteFaults,
    adjustment: 0.1,
    why: "[KR6] the checker did not expect a node to be left out that started while the other one stood still",
  },
  {
    seed: 1850011120,
    table: siteFaults,
    adjustment: 0.1,
    why: "[W2] the checker took the vote that a frozen guest had by the longer time of another file for a breach",
  },
  {
    seed: 1850016383,
    table: siteFaults,
    adjustment: 0.1,
    why: "[KR8] a node had taken the new key of a node that was left out, and did not hear those with the other new key",
  },
  {
    seed: 1920005965,
    table: siteFaults,
    adjustment: 0.1,
    why: "[L3] the checker compared a lease file that a full disk had refused with the visits of the token in the next ring",
  },
  {
    seed: 1798237018,
    table: siteFaults,
    why: "[LC6] two sites whose files had no witness each accepted a change, and the simulated operator did not apply the next version",
  },
  {
    seed: 1097,
    ledger: "replicas",
    why: "[RS25] [P1] a member that woke the witness's vote emptied the memo, which a site that had lost its state needed",
  },
  {
    seed: 78,
    ledger: "replicas",
    why: "[RS26] a site and the witness lost their state, and the simulated operator did not decide as the status asked",
  },
  {
    seed: 1798271317,
    table: siteFaults,
    why: "[LC7] a node started with a newer file than its stored proposal, which then kept the service stopped",
  },
  {
    seed: 1798390166,
    table: siteFaults,
    isFast: true,
    why: "[R2] with a heartbeat of 10 ms, a paced ring was woken four times a millisecond",
  },
  {
    seed: 1798443762,
    ledger: "replicas",
    why: "[KR2] the simulator gave no ring key to a new machine that had lost power",
  },
  {
    seed: 1798442540,
    table: quotaFaults,
    isFast: true,
    hasChecks: true,
    hasSlowCopies: true,
    why: "the simulator expected a failing check to move a service to a node in standby",
  },
  {
    seed: 1798455948,
    ledger: "replicas",
    hasSlowCopies: true,
    why: "[LC8] a primary that was replaced by a change from another site never reported its position",
  },
  {
    seed: 1798469535,
    ledger: "replicas",
    hasChecks: true,
    why: "[M6] [RS21] a site held an epoch that the witness had granted to another, and never got its word",
  },
  {
    seed: 1798486237,
    ledger: "replicas",
    hasSlowCopies: true,
    why: "[RS14] a primary stopped again and again for a move to a replica that had not connected",
  },
  {
    seed: 1798563378,
    ledger: "replicas",
    why: "[V12] the oracle took an inherited write for the first one after all records were lost",
  },
  {
    seed: 1798603018,
    table: quotaFaults,
    why: "[I5] the oracle missed that a stopped node had the majority under a newer configuration",
  },
  {
    seed: 1798595862,
    ledger: "replicas",
    why: "[RS17] the simulator's operator edited the only in-sync node out of the file, and accepted no loss",
  },
  {
    seed: 1798787661,
    hasDependent: true,
    ledger: "replicas",
    isAged: true,
    hasCosts: true,
    hasChecks: true,
    hasSlowCopies: true,
    hasFailingTargets: true,
    why: "[RS11] the oracle did not count the copy of a primary that an edited file no longer listed",
  },
  {
    seed: 1798671840,
    ledger: "replicas",
    isAged: true,
    hasCosts: true,
    hasChecks: true,
    hasSlowCopies: true,
    why: "[W26] the oracle did not know that a start forgets a release far ahead of the site's votes",
  },
  {
    seed: 17,
    table: quotaFaults,
    isAged: true,
    hasCosts: true,
    hasSlowCopies: true,
    why: "[R20] a strained node woke every millisecond for a wait whose end kept receding",
  },
  {
    seed: 1798787652,
    hasDependent: true,
    hasLiar: true,
    ledger: "replicas",
    isAged: true,
    hasCosts: true,
    hasSlowCopies: true,
    hasFailingTargets: true,
    why: "[RS26] a site that had lost its records trusted an outdated copy of its own in-sync set",
  },
  {
    seed: 1798987491,
    ledger: "replicas",
    isAged: true,
    hasCosts: true,
    hasChecks: true,
    hasFailingTargets: true,
    why: "[LC7] a node that had joined after the last change restarted with a newer file, and its site stayed divided",
  },
  {
    seed: 1799506029,
    ledger: "replicas",
    isAged: true,
    hasCosts: true,
    hasDependent: true,
    hasSlowCopies: true,
    hasFailingTargets: true,
    why: "[RS26] the simulated operator read only the last primary's status, and missed that a decision was needed",
  },
  {
    seed: 1799029110,
    ledger: "replicas",
    isAged: true,
    hasCosts: true,
    hasChecks: true,
    hasLiar: true,
    hasFailingTargets: true,
    why: "[RS17] the simulated operator did not add --create for a chosen node that turned out to be empty",
  },
  {
    seed: 1799144636,
    table: quotaFaults,
    isAged: true,
    hasCosts: true,
    hasChecks: true,
    hasSlowCopies: true,
    hasFailingTargets: true,
    why: "[L11] the simulator started an agent on a machine that was suspended",
  },
  {
    seed: 1799159175,
    ledger: "replicas",
    isAged: true,
    hasCosts: true,
    hasDependent: true,
    hasChecks: true,
    hasFailingTargets: true,
    why: "[W19] a restored witness had no document, so a site never learned the new addresses of the other",
  },
]

/** Seeds of `--emergencies`. The slow tests replay all of them. */
export const namedEmergencies: readonly Pick<NamedSeed, "seed" | "why">[] = [
  { seed: 4910088, why: "[FQ8] the loser of a refuted force took the primary for rolled back, and waited" },
  { seed: 4930042, why: "[FQ12] the witness repeated an old age, so a node that was off refuted the force" },
]

export function replayNamed({
  seed,
  minutes = 1,
  ledger = "plain",
  table = ledger === "plain" ? harshFaults : undefined,
  adjustment = 0,
  isAged = false,
  hasCosts = false,
  hasDependent = false,
  hasLiar = false,
  isFast = false,
  hasChecks = false,
  hasSlowCopies = false,
  hasFailingTargets = false,
}: NamedSeed): RunResult {
  const features = {
    isAged,
    hasCosts,
    hasDependent,
    hasLiar,
    isFast,
    hasChecks,
    hasSlowCopies,
    hasFailingTargets,
  }
  return runSeed({
    seed,
    duration: 60_000 * minutes,
    ledger,
    adjustment,
    ...features,
    ...(table && { table }),
  })
}
