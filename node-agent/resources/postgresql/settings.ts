/**
 * The settings that a server is started with, and the check of a server that was started outside the cluster.
 * Pure.
 *
 * Settings that must never change go on the server's command line, which overrides every file and ALTER
 * SYSTEM. Settings that change at run time are in `postgresql.auto.conf` (`agent-settings.ts`).
 */
import { requiredSettings, settingProblem } from "./description.ts"

export type Settings = Readonly<Record<string, string>>

/**
 * Defaults that operators may override. `wal_keep_size` limits how long a standby can be disconnected without
 * needing a new base backup. The timeouts and the retry interval set how fast a lost connection is restored.
 */
const advised: Settings = {
  listen_addresses: "*",
  wal_keep_size: "1GB",
  wal_retrieve_retry_interval: "100ms",
  wal_sender_timeout: "10s",
  wal_receiver_timeout: "10s",
}

/** Settings for the server's command line, including those from cluster.toml. */
export function startSettings(configured: Settings): Settings {
  const own = Object.entries(requiredSettings).map(([name, { allowed }]) => [name, allowed[0] ?? ""])
  return { ...advised, ...Object.fromEntries(own), ...configured }
}

/** The settings that `unfit` checks. */
export const judged: readonly string[] = [
  ...Object.keys(requiredSettings),
  "data_checksums",
  "listen_addresses",
]

/**
 * Returns the current settings that prevent a server which the agent did not start from being a primary or
 * standby of the cluster. Each must be changed, and most changes need a restart.
 */
export function unfit({ data_checksums: checksums, ...current }: Settings): readonly string[] {
  // Either of the two makes a rewind possible.
  const others = Object.entries(current).filter(([name]) => name !== "wal_log_hints" || checksums !== "on")
  return others.flatMap(([name, value]) => settingProblem(name, value) ?? [])
}
