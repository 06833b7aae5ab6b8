/**
 * Everything that a driver gets from the agent. Drivers run programs only through it, so each program has a
 * time limit, each change is recorded for the next control process, and no start begins late (SPEC H6, H7).
 */

import { join } from "node:path"
import type { NodeConfig, ResourceConfig } from "../../protocol/configuration/cluster.ts"
import { type AdjustedInstant, elapsed, type NodeId, type ServiceName } from "../../protocol/units.ts"
import { isRenewed, leaseFilePath, renewalTimeout, rightUntil } from "../host/files/lease.ts"
import { monotonicNow } from "../host/kernel/clock.ts"
import { bootId } from "../host/kernel/machine-identity.ts"
import { withCheckLimits } from "../host/programs/bounds.ts"
import {
  late,
  type OperationRecord,
  operationsDirectory,
  runOperation,
  type Tracking,
} from "../host/programs/operation.ts"
import { type Limits, type Outcome, statusOf } from "../host/programs/outcome.ts"
import { OutputFile } from "../host/programs/output-file.ts"
import { type Answer, ask } from "../host/programs/query.ts"
import { canRun, interpreterProblem } from "./interpreter.ts"
import type { StandbyState } from "./resource.ts"

/** The part of the context that all resources of a service share. */
export interface ServiceContext {
  readonly service: ServiceName
  /** The nodes on which the service may run. They change while it runs. */
  readonly serviceNodes: () => readonly NodeId[]
  /** The resources that the service has on this node. Left out for a clone. */
  readonly serviceResources?: readonly ResourceConfig[]
  /** Its current pointers on this node. Left out for a clone. */
  readonly servicePointers?: () => readonly ResourceConfig[]
  /** The current resources of all services and clones on this node. Left out for a clone. */
  readonly nodeResources?: () => readonly ResourceConfig[]
  readonly runtimeDirectory: string
  /** Left out for a clone. */
  readonly stateDirectory?: string | undefined
  /** QUORUMBEAT_CLUSTER, _NODE, _SITE, _SERVICE and _LEASE_FILE. */
  readonly environment: Readonly<Record<string, string>>
  /** The current nodes of the cluster. They change while agents run. */
  readonly nodes: () => readonly NodeConfig[]
  /** The current passwords. They change with the ring keys. */
  readonly replicationPasswords: () => readonly string[]
  /** Whether this or an earlier control process has begun to start the service, and none has stopped it. */
  readonly isActivated?: () => boolean
  /** The service has `proof = "gate"`, so its programs share no data with other nodes. */
  readonly isGated?: boolean
  /** Why the service is stopping. May wait for the next status. */
  readonly stateAfterStop?: () => Promise<StandbyState>
  /** Set if the service is a clone. */
  readonly clone?: CloneInstance
  /** Whether a virtual IP is the cluster's even without its mark (SPEC G8.4). Reads a file. */
  readonly isClusterAddress?: (address: string) => boolean
  /** The other nodes and the witness. Left out where there are no virtual IPs. */
  readonly clusterHosts?: () => readonly ClusterHost[]
}

/** An address that this node must keep reaching. */
export interface ClusterHost {
  /** For operators: the name of a node, or `the witness`. */
  readonly name: string
  readonly host: string
  /** The address from which this node sends to it, if that is fixed. */
  readonly from: string | undefined
}

/** This node's zero-based index among the `count` nodes of a clone. */
export interface CloneInstance {
  readonly index: number
  readonly count: number
}

export interface DriverContext extends ServiceContext {
  /**
   * Runs a command that changes state, as a recorded operation, and logs its output. Returns its exit status.
   * Rejects if there is none, with `NotBegun` if the command never ran.
   */
  run(change: Change): Promise<number>
  /** Runs a read-only command. Rejects if it has no exit status. */
  ask(question: Question): Promise<Answer>
  /** When the right expires, given the renewals so far. Do not `await` between this check and the action. */
  rightUntil(right: Right): AdjustedInstant
  /** Writes a line to the log under the resource's name. */
  log(text: string): void
  /** Called by the agent after the last verb. */
  close(): void
}

/** The right to start a service. It lasts until `deadline`, or longer if the lease of `epoch` is renewed. */
export interface Right {
  readonly epoch: string
  readonly deadline: AdjustedInstant
}

interface Invocation extends Limits {
  /** Passed to the command in QUORUMBEAT_ACTION. */
  readonly verb: string
  readonly program: readonly string[]
  readonly environment?: Readonly<Record<string, string>>
  /** For standard input. */
  readonly input?: string
  /** While the command runs, receives the lines that would otherwise be logged. */
  readonly onLine?: (text: string) => void
}

/**
 * A command that activates the service needs the right, and is not started once the right has expired. It
 * also needs the signal, or the stop that follows a lost right would have to wait for it.
 */
export type Change = Invocation & {
  readonly tracking?: Tracking | undefined
  readonly isStatusIgnored?: boolean
} & (
    | { readonly action: "start" | "point"; readonly right: Right; readonly signal: AbortSignal }
    | { readonly action: Exclude<OperationRecord["action"], "start" | "point"> }
  )

export interface Question extends Invocation {
  /** Output that goes to the log. The rest is returned in the answer. */
  readonly logged?: "stderr" | "all"
}

/** Makes the ids of operations unique within this process. */
let operations = 0

export function createContext(
  shared: ServiceContext,
  resource: string,
  log: (text: string) => void,
): DriverContext {
  const { service, runtimeDirectory } = shared
  let listener: Invocation["onLine"]
  const lingering = new Set<number>()
  let file: OutputFile | undefined
  /** Opened on first use, because some kinds run no programs. */
  const output = (): OutputFile => {
    const directory = join(runtimeDirectory, "output")
    file ??= new OutputFile(directory, `${service}~${resource}`, (text) => (listener ?? log)(text))
    return file
  }
  const listening = async <T>({ onLine }: Invocation, begin: () => Promise<T>): Promise<T> => {
    if (onLine === undefined) return await begin()
    // Earlier programs may have left lines.
    output().drain()
    listener = onLine
    return await begin().finally(() => {
      output().drain()
      if (listener === onLine) listener = undefined
    })
  }
  /** The agent's variables override those from the configuration. */
  const environmentOf = ({ environment, verb }: Invocation): Readonly<Record<string, string>> => {
    return { ...environment, ...shared.environment, QUORUMBEAT_RESOURCE: resource, QUORUMBEAT_ACTION: verb }
  }
  const attempt = async (change: Change): Promise<Outcome> => {
    const { verb, action } = change
    const right = "right" in change ? change.right : undefined
    operations += 1
    const id = `${service}.${resource}.${verb}.${process.pid}-${operations}`
    const outcome = await output().capture("change", (destination) =>
      runOperation({
        ...change,
        record: { id, service, resource, action, boot: bootId() },
        directory: operationsDirectory(runtimeDirectory),
        environment: environmentOf(change),
        output: destination,
        deadline: right && rightUntil(runtimeDirectory, service, right),
        lease: right && { path: leaseFilePath(runtimeDirectory, service), epoch: right.epoch },
      }),
    )
    output().drain()
    return outcome
  }
  /** A program that found its right lapsed is spawned again if the right returns (SPEC H6). */
  const run = async (change: Change): Promise<number> => {
    let outcome = await attempt(change)
    if (!("right" in change)) return statusOf(outcome)
    const until = (): AdjustedInstant => rightUntil(runtimeDirectory, service, change.right)
    const since = monotonicNow()
    const isOver = (): boolean => change.signal.aborted || elapsed(since, monotonicNow()) > renewalTimeout
    while (outcome === late && (await isRenewed(until, isOver))) outcome = await attempt(change)
    return statusOf(outcome)
  }
  const query = (question: Question): Promise<Answer> => {
    const [name = ""] = question.program
    // A shell would hide why a program cannot be run.
    const canLimit = canRun(name) && interpreterProblem(name) === undefined
    const program = canLimit ? withCheckLimits(question.program) : question.program
    const asked = { ...question, program, environment: environmentOf(question), lingering }
    if (question.logged === undefined) return ask(asked)
    return output().capture("check", (stderr) =>
      ask({ ...asked, stdout: question.logged === "all" ? stderr : undefined, stderr }),
    )
  }
  return {
    ...shared,
    run: (change) => listening(change, () => run(change)),
    ask: (question) => listening(question, () => query(question)),
    rightUntil: (right) => rightUntil(runtimeDirectory, service, right),
    log,
    close: () => file?.close(),
  }
}
