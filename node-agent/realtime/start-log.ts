/** The first lines of an agent's log: what it got from the machine, and what it lacks. */
import type { LogFields, LogLevel } from "../core/step/effects.ts"
import type { Gate } from "../host/kernel/gate/gate.ts"
import type { AgentOptions } from "./launch.ts"

export function logStart(
  { realtime, state, self, native }: AgentOptions,
  { cluster, gate }: { readonly cluster: string; readonly gate: Gate["state"] },
  log: (level: LogLevel, event: string, fields: LogFields) => void,
): void {
  log("info", "agent-starting", { cluster, node: self, pid: process.pid })
  for (const { item, asked, got, reason } of realtime.items)
    log(reason === "" ? "info" : "warn", "real-time", { item, asked, got, reason })
  if (gate.kind === "missing") log("error", "gate-missing", { reason: gate.reason })
  else if (gate.kind === "ready") log("info", "gate-ready", { owned: gate.owned })
  if (process.pid === 1 && native === undefined)
    log("warn", "orphans-not-collected", { reason: "the C library cannot be called" })
  if (state.kind === "missing") log("warn", "state-missing", { meaning: "amnesia" })
  if (state.kind === "torn") log("error", "state-torn", { meaning: "amnesia", reason: state.reason })
}
