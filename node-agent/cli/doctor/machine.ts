/**
 * The inputs of the checks: kernel files, commands, the configuration and the agent.
 *
 * `root` is prepended to every path, so that recorded files of another machine can be checked.
 */

import { execFile } from "node:child_process"
import { lookup } from "node:dns/promises"
import { closeSync, fsyncSync, openSync, realpathSync, rmSync, statfsSync, writeSync } from "node:fs"
import { networkInterfaces } from "node:os"
import { join } from "node:path"
import { promisify } from "node:util"
import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { err, ok, type Result, reasonOf, tryOr } from "../../../protocol/result.ts"
import type { PortFindings } from "../../control/clients/port-watch.ts"
import { type FirewallSearch, SavedFirewall } from "../../control/firewall/saved-firewall.ts"
import { ownProgram } from "../../control/start.ts"
import { type ClockHealth, readClockHealth } from "../../control/time-sync.ts"
import { http } from "../../host/http/node-http.ts"
import { listOptional, readOptional } from "../../host/kernel/optional-files.ts"
import type { CommandFailure } from "../../host/output.ts"
import { countReceivers } from "../../host/witness/receivers.ts"
import { packagedWorkerd, tryWorkerd, type WorkerdTrial } from "../../host/witness/workerd.ts"
import type { GateTest } from "../../processes/gate-test.ts"
import { reversePathHere } from "../../resources/ip/check.ts"
import type { StatusAnswer } from "../../status/report/answer.ts"
import { askAboutClients } from "../agent-client.ts"
import type { VoteReport } from "../qnetd/verdict.ts"
import { findWitness } from "../witness/client.ts"
import { type ProbedPath, pathsOf, probe } from "./paths.ts"

/** An interface that the ring uses, or may use. */
export interface RingInterface {
  readonly name: string
  readonly address: string
  readonly port: number
}

export interface Machine {
  /** The contents without the last line break. Undefined if there is no such file, or it cannot be read. */
  readonly read: (path: string) => string | undefined
  /** The entries of a directory. Empty if it does not exist. */
  readonly list: (path: string) => readonly string[]
  /** Standard output. Undefined if the command is missing, fails or takes too long. */
  readonly ask: (program: string, ...parameters: readonly string[]) => Promise<string | undefined>
  readonly clock: () => Promise<ClockHealth>
  /** Times in ms of a few synchronous writes. Undefined if this user may not write there. */
  readonly writeTimes: (directory: string) => readonly number[] | undefined
  /** Share of the file system that is free. Undefined if the directory is missing. */
  readonly freeSpace: (directory: string) => number | undefined
  /** The addresses of a host name. Empty if it has none. */
  readonly addressesOf: (host: string) => Promise<readonly string[]>
  /** Follows symbolic links. Undefined if there is no such file. */
  readonly resolve: (path: string) => string | undefined
  /** Pings the peers through the agent, once for all checks. */
  readonly probe: () => Promise<readonly ProbedPath[]>
  /** Undefined if `rp_filter` does not apply to the virtual IP, or its interface is missing. */
  readonly reversePath: typeof reversePathHere
  /** `GET /primary` at a health port, or why there is no answer. */
  readonly askPrimary: typeof askPrimary
  /** Runs the gate's packet test in a new network namespace. */
  readonly testGate: () => Promise<GateTest>
  readonly savedFirewall: () => Promise<FirewallSearch>
  /** What the agent knows about the ports of each service. */
  readonly servicePorts?: () => Promise<Result<readonly (readonly [string, PortFindings])[], string>>
  readonly isRoot: boolean
  readonly interfaces: readonly RingInterface[]
  readonly stateDirectory: string
  /** Undefined before the machine is a node. */
  readonly node: { readonly config: ClusterConfig; readonly self: NodeConfig } | undefined
  /** Undefined if the agent is unreachable. */
  readonly agent: StatusAnswer | undefined
  /** This user has no permission to query the agent. */
  readonly isForbidden?: boolean
  /** The answer of `quorumbeat qnetd`, or why there is none. Undefined except on a Corosync node. */
  readonly corosync?: readonly VoteReport[] | CommandFailure | undefined
  /** On a Corosync node: warnings about the way to this witness. Undefined if the route cannot be found. */
  readonly witnessRoute?: (url: string) => Promise<readonly string[] | undefined>
  /** Tries the runtime of the package quorumbeat-witness. */
  readonly workerd?: () => WorkerdTrial
  /** The number of alert receivers at the cluster's witness, or why it is not known. */
  readonly receivers?: (config: ClusterConfig) => Promise<Result<number, string>>
}

/** In ms. */
const answerTimeout = 5_000

const writes = 10
const defaultPort = 5405

export function machineAt(
  root: string,
  known: Pick<Machine, "node" | "agent" | "isForbidden" | "stateDirectory" | "corosync" | "witnessRoute">,
  runtimeDirectory: string = defaultPaths.runtime,
): Machine {
  let probed: Promise<readonly ProbedPath[]> | undefined
  const read = (path: string): string | undefined => readOptional(join(root, path))?.replace(/\n$/, "")
  return {
    ...known,
    read,
    list: (path) => listOptional(join(root, path)).toSorted(),
    ask: async (program, ...parameters) => {
      const env = { PATH: `${process.env.PATH ?? ""}:/usr/sbin:/usr/bin:/sbin:/bin`, LC_ALL: "C" }
      const options = { timeout: answerTimeout, env, maxBuffer: 1 << 26 }
      return promisify(execFile)(program, parameters, options).then(
        ({ stdout }) => stdout,
        () => undefined,
      )
    },
    clock: readClockHealth,
    writeTimes: (path) => writeTimesIn(join(root, path)),
    freeSpace: (path) => {
      const found = tryOr(() => statfsSync(join(root, path)), undefined)
      return found?.blocks ? found.bavail / found.blocks : undefined
    },
    receivers: async (config) => {
      try {
        return await countReceivers(await findWitness(config, {}))
      } catch (cause) {
        return err(reasonOf(cause))
      }
    },
    workerd: () => tryWorkerd(packagedWorkerd()),
    addressesOf: async (host) =>
      lookup(host, { all: true }).then(
        (found) => found.map(({ address }) => address),
        () => [],
      ),
    resolve: (path) => tryOr(() => realpathSync(join(root, path)), undefined),
    probe: () => {
      probed ??= probe(runtimeDirectory, pathsOf(known.node))
      return probed
    },
    reversePath: reversePathHere,
    askPrimary,
    ...(known.agent && { servicePorts: () => askAboutClients(runtimeDirectory, { kind: "port-findings" }) }),
    testGate,
    savedFirewall: () => new SavedFirewall(root).search(),
    isRoot: process.getuid?.() === 0,
    interfaces: interfacesOf(known.node?.self),
  }
}

/** The interfaces with the node's addresses. If it is not a node yet, all that could carry the ring. */
function interfacesOf(self: NodeConfig | undefined): readonly RingInterface[] {
  const all = Object.entries(networkInterfaces()).flatMap(([name, addresses = []]) =>
    addresses.map(({ address, internal }) => ({ name, address, internal })),
  )
  if (self === undefined) {
    return all
      .filter(({ internal, address }) => !internal && !address.startsWith("fe80:"))
      .map(({ name, address }) => ({ name, address, port: defaultPort }))
  }
  const own = [...self.links, ...(self.wan === undefined ? [] : [self.wanBind ?? self.wan])]
  return own.flatMap(({ host, port }) => {
    const [address = ""] = host.split("%")
    const found = all.find((each) => each.address === address)
    return found === undefined ? [] : [{ name: found.name, address, port }]
  })
}

function writeTimesIn(directory: string): readonly number[] | undefined {
  const path = join(directory, `.doctor-${process.pid}`)
  try {
    const file = openSync(path, "wx")
    try {
      return Array.from({ length: writes }, () => {
        const began = performance.now()
        writeSync(file, Buffer.alloc(4096))
        fsyncSync(file)
        return performance.now() - began
      })
    } finally {
      closeSync(file)
      rmSync(path, { force: true })
    }
  } catch {
    return undefined
  }
}

/** In ms. The kernel may have to load modules first. */
const gateTestTimeout = 30_000

async function testGate(): Promise<GateTest> {
  const [program = process.execPath, ...first] = ownProgram()
  try {
    const { stdout } = await promisify(execFile)(program, [...first, "gate-test"], {
      timeout: gateTestTimeout,
    })
    return JSON.parse(stdout)
  } catch (cause) {
    return { kind: "unknown", reason: `the packet test did not finish: ${reasonOf(cause).split("\n")[0]}` }
  }
}

const bodyCharactersMax = 1_000

function askPrimary(host: string, port: number): Promise<Result<{ status: number; body: string }, string>> {
  return new Promise((resolve) => {
    const signal = AbortSignal.timeout(answerTimeout)
    const request = http.get({ host, port, path: "/primary", agent: false, signal }, (response) => {
      let body = ""
      response.on("data", (chunk: Buffer) => {
        body = `${body}${chunk}`.slice(0, bodyCharactersMax)
      })
      response.on("close", () => resolve(ok({ status: response.statusCode ?? 0, body })))
    })
    request.on("error", (cause) => resolve(err(signal.aborted ? "no answer" : reasonOf(cause))))
  })
}
