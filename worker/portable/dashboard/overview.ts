/**
 * The cluster data that the pages show. An agent builds it from its status, and the Worker from the witness's
 * state. All times are wall-clock times in ms. What is left out is not known, and is never drawn as good.
 */
import type { Answer, Condition, Loss } from "../../../protocol/losses.ts"
import type { Remedy } from "../../../protocol/remedy.ts"
import type { Outcome, VerdictState } from "../../../protocol/verdict.ts"

export type Tone = "good" | "bad" | "between"

export interface Overview extends Topology {
  readonly cluster: string
  /** The source of the data: a node name, or `the witness`. */
  readonly from: string
  readonly verdict: Verdict
  /** Services of this site are not started, stopped or moved. */
  readonly maintenance: boolean
  /** The open warnings and critical incidents. Only the witness has them. */
  readonly incidents?: readonly {
    readonly id: string
    readonly title: string
    readonly isCritical: boolean
    readonly isAcknowledged: boolean
  }[]
  /** The active silences. Only the witness has them. */
  readonly silences?: readonly { readonly text: string; readonly until: number }[]
  readonly links: readonly LinkRow[]
  /** Of the configuration. Only a node has it. */
  readonly checksum?: string
  /** The link addresses of each node at this site, in link order. */
  readonly addresses: readonly { readonly node: string; readonly links: readonly string[] }[]
}

/** What the diagram draws. Its boxes are the sites, or the nodes if there is one site of two nodes. */
export interface Topology {
  /** In the order of the configuration, as are the nodes. At least one. */
  readonly sites: readonly SiteRow[]
  readonly nodes: readonly NodeRow[]
  readonly services: readonly ServiceRow[]
  /** Undefined if the cluster has no witness. */
  readonly witness: WitnessRow | undefined
  /** Between two sites, or between the nodes of a pair, in either order. */
  readonly paths: readonly (Line & { readonly between: readonly [string, string] })[]
  /** One for each ticket, and for the quorum of a site where that matters. */
  readonly ballots: readonly Ballot[]
}

export interface Verdict {
  /** The state of `status --json`. Only at the witness: `unknown` without a recent verdict, and `silent`. */
  readonly kind: VerdictState | "unknown" | "silent"
  /** Decides the first word and the look. */
  readonly condition: Condition
  /** Follows the first word: `Everything runs, but only on the witness's vote.` */
  readonly sentence: string
  /** A second line, with the cause or the consequence. */
  readonly why?: string | undefined
  /** The remedy for what `sentence` and `why` say. The page sets the commands in it apart. */
  readonly fix?: string | undefined
  readonly commands?: Remedy["commands"]
  /** Further problems, the most severe first. */
  readonly problems: readonly Problem[]
  /** As in `status --json`. */
  readonly nextFailure: Outcome
  /** "Would the next failure be survived?" for `A node`, `The witness`, `This site`. Empty if unknown. */
  readonly answers: readonly { readonly about: string; readonly answer: Answer }[]
  /** When the least tested service last ran on its successor. */
  readonly rehearsal?: number | "never" | undefined
  /** Small print that is no problem: who reported the verdict and when, or incidents that outlast it. */
  readonly notes: readonly string[]
}

export interface Problem {
  readonly text: string
  /** A command or other remedy. */
  readonly fix: string | undefined
  readonly commands?: Remedy["commands"]
  /** `outage`: a service does not run. `threat`: the next failure would stop one. The default is `fault`. */
  readonly severity?: "outage" | "fault" | "threat" | "limit" | "doubt"
}

export type IfLost = Pick<Loss, "answer" | "text">

export interface Line {
  /** `deciding`: the witness's vote is in use. `impaired`: up, but not on all links or in both directions. */
  readonly state: "up" | "deciding" | "impaired" | "cut" | "unknown"
  /** A few words on the line: `Replied 8 s ago`. */
  readonly label: string
  /** Small print above and below the label of a path. */
  readonly above?: string | undefined
  readonly below?: string | undefined
}

export interface WitnessRow {
  readonly state: "rests" | "votes" | "unreachable" | "unknown"
  /** Follows the word "Witness": `ready to decide`, `votes for north`, `hears nobody`. */
  readonly title: string
  readonly detail: string
  readonly ifLost?: IfLost | undefined
}

export interface SiteRow {
  readonly name: string
  /**
   * `active`: it holds a ticket, or is the only site. `ready` and `not-ready`: to take over. `up`: it is
   * heard, and no more is known. A `silent` site is drawn as last heard.
   */
  readonly state: "active" | "ready" | "not-ready" | "up" | "no-quorum" | "silent" | "never-heard" | "unknown"
  readonly heardAt: number | undefined
  /** The ring links inside the site: `2 links up`. */
  readonly links?: string | undefined
  readonly remarks?: readonly string[]
  readonly toWitness?: Line | undefined
  readonly ifLost?: IfLost | undefined
}

export interface NodeRow {
  readonly id: number
  readonly name: string
  readonly site: string
  /** `joining`: it is heard, but is not a member. */
  readonly state: "up" | "joining" | "down" | "unknown"
  readonly standby: boolean
  /** When it was last seen; undefined if never, or if it is the local node. */
  readonly heardAt: number | undefined
  /** An operator must confirm that the node is off. */
  readonly needsConfirmation: boolean
  /** Set with `needsConfirmation`. It differs for each loss of the node. */
  readonly lostIn?: string | undefined
  /** It is at the site of the page's agent, which can set it to standby. */
  readonly isHere: boolean
  /** For a node of another site that takes commands from here: what that site says about its standby. */
  readonly ifStandby?: { readonly confirm: string; readonly isDangerous: boolean } | undefined
  /** The page's agent runs on it. */
  readonly isSelf?: boolean
  /** A few words in its box: `has the vote`. */
  readonly remark?: string | undefined
  /** Drawn only in a pair. */
  readonly toWitness?: Line | undefined
  readonly ifLost?: IfLost | undefined
}

/** The votes for a ticket or for a quorum, also that of a Corosync cluster. */
export interface Ballot {
  /** `north holds ticket main with 2 of 3 votes` */
  readonly title: string
  readonly votes: readonly Vote[]
  /** Set if an operator can move this ticket to one of these sites. */
  readonly move?: { readonly ticket: string; readonly targets: readonly string[] } | undefined
}

export interface Vote {
  /** A site, a node, or `witness`. */
  readonly voter: string
  /** The site whose colour the vote has. Undefined for the witness. */
  readonly site: string | undefined
  readonly state: "given" | "deciding" | "rests" | "missing" | "unknown"
  /** Follows the voter's name: `silent`, `rests`. */
  readonly word?: string | undefined
}

export interface ServiceRow {
  readonly name: string
  /** `running`, `starting`, `stopping`, `stopped` (on purpose), `down`, `blocked`, `failed` or `unknown`. */
  readonly state: string
  /** Where it runs. If the state is `unknown`: where it last ran. Of another site, only `site` is known. */
  readonly owner: string | undefined
  readonly site?: string | undefined
  /** If the state is `unknown`: the time of the last report. */
  readonly heardAt?: number | undefined
  /** Replaces the words on its owner's chip: `1.1 s downtime`. */
  readonly caption?: string | undefined
  /** Its virtual IPs. */
  readonly addresses?: readonly string[]
  /** The kinds of its other resources. */
  readonly resources?: readonly string[]
  /** Who would take over: after the loss of its node, then after that of its site. */
  readonly successors?: readonly Successor[]
  readonly remarks: readonly string[]
  readonly replicas: readonly ReplicaRow[]
  /** Set for a clone, which has no owner. */
  readonly instances?: readonly { readonly node: string; readonly runs: boolean }[]
  /** Left out if this site has no say about the service. */
  readonly controls?: {
    /** Nodes of the ticket's holder to which an operator can move the service. */
    readonly targets: readonly { readonly id: number; readonly name: string }[]
    /** A target is known to be ready for a planned move, even if a failover would need an operator. */
    readonly canSwitchOver?: boolean
    /** Its ticket's holder is this site, or takes commands from here. */
    readonly isOurs: boolean
    /** An operator has stopped it. In maintenance it may still be running. */
    readonly isStopped: boolean
    /** It is in maintenance by itself, and not just with its site. */
    readonly maintenance: boolean
  }
  readonly maintenance: boolean
}

export interface Successor {
  /** The node, if it is known, gets the dashed chip. Otherwise the site does, unless there is neither. */
  readonly node?: string | undefined
  readonly site?: string | undefined
  readonly answer: Answer
  /** For the table: `n2 in ≤ 1.1 s`, `not south`. */
  readonly text: string
}

export interface ReplicaRow {
  readonly node: string
  /** As in the status: `primary`, `opening`, `following`, `waiting` or `away`. */
  readonly role: string
  readonly inSync: boolean
  /** How far it is behind the primary: `12 MiB`. */
  readonly behind?: string | undefined
}

/** One direction of one link. */
export interface LinkRow {
  readonly from: string
  readonly to: string
  /** Starts at 1. */
  readonly link: number
  readonly state: string
  readonly rttMs: number | undefined
  readonly jitterMs: number | undefined
  readonly lossPercent: number | undefined
  readonly reason: string | undefined
}

export const conditionOfState: Readonly<Record<Verdict["kind"], Condition>> = {
  healthy: "healthy",
  degraded: "degraded",
  "service-down": "down",
  "no-rights": "no-quorum",
  hangs: "no-contact",
  unknown: "unknown",
  silent: "no-contact",
}
