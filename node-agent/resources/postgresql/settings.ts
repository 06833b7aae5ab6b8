/**
 * The settings with which a server starts, and which of them a server that people have started may lack.
 * Pure.
 *
 * What must never change goes on the server's command line, because that wins over every file and over ALTER
 * SYSTEM. What changes while the server runs is in `postgresql.auto.conf` (`agent-settings.ts`).
 */
import { requiredSettings, settingProblem } from "./description.ts"

export type Settings = Readonly<Record<string, string>>

/**
 * More than the defaults. People may choose other values: `wal_keep_size` is how long a replica may be away
 * without being copied again, and the others say how soon a lost connection is noticed and made again.
 */
const advised: Settings = {
  listen_addresses: "*",
  wal_keep_size: "1GB",
  wal_retrieve_retry_interval: "100ms",
  wal_sender_timeout: "10s",
  wal_receiver_timeout: "10s",
}

/** Settings for the command line of a server, with those of people. */
export function startSettings(people: Settings): Settings {
  const own = Object.entries(requiredSettings).map(([name, { allowed }]) => [name, allowed[0] ?? ""])
  return { ...advised, ...Object.fromEntries(own), ...people }
}

/** The settings that `unfit` judges. */
export const judged: readonly string[] = [
  ...Object.keys(requiredSettings),
  "data_checksums",
  "listen_addresses",
]

/**
 * What keeps a server that the agent has not started from being a primary or replica of the cluster, by its
 * present settings. Each of these needs another value, and most of them a restart.
 */
export function unfit({ data_checksums: checksums, ...present }: Settings): readonly string[] {
  // Either of the two makes a rewind possible.
  const others = Object.entries(present).filter(([name]) => name !== "wal_log_hints" || checksums !== "on")
  return others.flatMap(([name, value]) => settingProblem(name, value) ?? [])
}
