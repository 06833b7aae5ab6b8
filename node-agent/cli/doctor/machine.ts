/**
 * What the checks can look at: files of the kernel, programs, the configuration and the agent.
 *
 * `root` stands before every path, so that recorded files of another machine can be checked.
 */
import { execFile } from "node:child_process"
import { lookup } from "node:dns/promises"
import {
  closeSync,
  fsyncSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  writeSync,
} from "node:fs"
import { networkInterfaces } from "node:os"
import { join } from "node:path"
import { promisify } from "node:util"
import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import type { StatusAnswer } from "../../host/control/api/local-api.ts"
import { type ClockHealth, readClockHealth } from "../../host/control/time-sync.ts"

/** An interface that the ring uses, or may use. */
export interface RingInterface {
  readonly name: string
  readonly address: string
  readonly port: number
}

export interface Machine {
  /** The contents without the last line break. Undefined if there is no such file, or it cannot be read. */
  readonly read: (path: string) => string | undefined
  /** The entries of a folder. Empty if there is none. */
  readonly list: (path: string) => readonly string[]
  /** Standard output. Undefined if the program is missing, fails or takes too long. */
  readonly ask: (program: string, ...parameters: readonly string[]) => Promise<string | undefined>
  readonly clock: () => Promise<ClockHealth>
  /** Times in ms of some writes that wait for the disk. Undefined if this user may not write there. */
  readonly writeTimes: (folder: string) => readonly number[] | undefined
  /** Share of the file system that is free. Undefined if the folder is missing. */
  readonly freeSpace: (folder: string) => number | undefined
  /** The addresses of a host name. Empty if it has none. */
  readonly addressesOf: (host: string) => Promise<readonly string[]>
  readonly interfaces: readonly RingInterface[]
  readonly stateDirectory: string
  /** Undefined before the machine is a node. */
  readonly node: { readonly config: ClusterConfig; readonly self: NodeConfig } | undefined
  /** Undefined if no agent answers. */
  readonly agent: StatusAnswer | undefined
  /** This user may not ask the agent. */
  readonly isForbidden?: boolean
}

/** In ms. */
const answerTimeout = 5_000
const writes = 10
const defaultPort = 5405

export function machineAt(
  root: string,
  known: Pick<Machine, "node" | "agent" | "isForbidden" | "stateDirectory">,
): Machine {
  const read = (path: string): string | undefined => {
    try {
      return readFileSync(join(root, path), "utf8").replace(/\n$/, "")
    } catch {
      // A file of the kernel that is missing or that this user may not read: its check does not apply.
      return undefined
    }
  }
  return {
    ...known,
    read,
    list: (path) => {
      try {
        return readdirSync(join(root, path)).toSorted()
      } catch {
        return []
      }
    },
    ask: async (program, ...parameters) => {
      const env = { PATH: `${process.env.PATH ?? ""}:/usr/sbin:/usr/bin:/sbin:/bin`, LC_ALL: "C" }
      const options = { timeout: answerTimeout, env, maxBuffer: 1 << 26 }
      return promisify(execFile)(program, parameters, options).then(
        ({ stdout }) => stdout,
        () => undefined,
      )
    },
    clock: readClockHealth,
    writeTimes: (folder) => writeTimesIn(join(root, folder)),
    freeSpace: (folder) => {
      try {
        const { bavail, blocks } = statfsSync(join(root, folder))
        return blocks === 0 ? undefined : bavail / blocks
      } catch {
        return undefined
      }
    },
    addressesOf: async (host) =>
      lookup(host, { all: true }).then(
        (found) => found.map(({ address }) => address),
        () => [],
      ),
    interfaces: interfacesOf(known.node?.self),
  }
}

/** Those that have the node's addresses. Before the machine is a node: all that may carry the ring. */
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

function writeTimesIn(folder: string): readonly number[] | undefined {
  const path = join(folder, `.doctor-${process.pid}`)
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
