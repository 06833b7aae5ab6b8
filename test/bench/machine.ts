/** Describes the machine that the figures were measured on. */
import { existsSync, readFileSync } from "node:fs"
import { cpus, loadavg, release, totalmem, version } from "node:os"
import { kernelTick } from "../../node-agent/host/kernel/clock.ts"
import { loadNative } from "../../node-agent/host/kernel/native.ts"
import { describePeers } from "./peers.ts"

const native = await loadNative()

export function describeMachine(): readonly string[] {
  const [first] = cpus()
  const tick = kernelTick(native.kind === "error" ? undefined : native.value)
  return [
    `processor  ${cpus().length} x ${first?.model.trim() ?? "unknown"}${isVirtual() ? " (virtual machine)" : ""}`,
    `memory     ${Math.round(totalmem() / 2 ** 30)} GiB`,
    `kernel     ${release()} ${version()}`,
    `tick       ${tick === undefined ? "unknown" : `${Number(tick.toFixed(1))} ms (${Math.round(1_000 / tick)} Hz)`}`,
    `node       ${process.versions.node}`,
    `peers      ${describePeers()}`,
    `user       ${process.getuid?.() === 0 ? "root" : "not root: no SCHED_FIFO unless it has CAP_SYS_NICE"}`,
    `load       ${loadavg()
      .map((value) => value.toFixed(2))
      .join(" ")} before the first run`,
  ]
}

function isVirtual(): boolean {
  const path = "/proc/cpuinfo"
  return existsSync(path) && / hypervisor /.test(readFileSync(path, "utf8"))
}
