/** A health check that pings hosts. */
import type { Table } from "./draft.ts"

export interface Pings {
  readonly hosts: readonly string[]
  /** The wait for each host. */
  readonly seconds: number
  /** Plain words, which need no quotes. */
  readonly options?: readonly string[]
  /** Whether every host has to answer. By default, one is enough. */
  readonly needsAll?: boolean
}

export function isPingTarget(host: string): boolean {
  return /^[\w:][\w.:%-]{0,254}$/.test(host)
}

export function pingKeys({ hosts, seconds, options = [], needsAll }: Pings): Table {
  const ping = ["/bin/ping", "-n", "-q", "-c", "1", "-w", String(seconds), ...options]
  const [step, end] = needsAll ? ["|| exit 1", "exit 0"] : ["&& exit 0", "exit 1"]
  const loop = `for host; do ${ping.join(" ")} "$host" ${step}; done; ${end}`
  return {
    run: hosts.length === 1 ? [...ping, ...hosts] : ["/bin/sh", "-c", loop, "ping", ...hosts],
    timeout_ms: (hosts.length * seconds + 1) * 1_000,
  }
}
