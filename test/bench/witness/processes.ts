/** Resource usage of the witness's workerd, read from /proc. */
import { readdirSync, readFileSync } from "node:fs"
import type { Cluster } from "../../support/cluster/cluster.ts"

export interface Workerd {
  cpuMilliseconds(): number
  /** How long its threads were able to run and had no core, because other processes had them. */
  waitedMilliseconds(): number
  residentMiB(): number
}

/** USER_HZ, which is 100 on every architecture of Linux that Node runs on. */
const millisecondsPerTick = 10

/** workerd is the child of the witness's process. */
export function workerdOf({ witness }: Cluster): Workerd {
  const { pid: parent } = witness
  const pid = readFileSync(`/proc/${parent}/task/${parent}/children`, "utf8").trim().split(" ")[0]
  return {
    cpuMilliseconds() {
      const stat = readFileSync(`/proc/${pid}/stat`, "utf8")
      const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ")
      return (Number(fields[11]) + Number(fields[12])) * millisecondsPerTick
    },
    waitedMilliseconds() {
      const waits = readdirSync(`/proc/${pid}/task`).map((thread) =>
        Number(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "utf8").split(" ")[1]),
      )
      return waits.reduce((sum, nanoseconds) => sum + nanoseconds / 1e6, 0)
    },
    residentMiB() {
      const kilobytes = /VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]
      return Math.round(Number(kilobytes) / 1024)
    },
  }
}
