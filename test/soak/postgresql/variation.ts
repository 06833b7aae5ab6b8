/** The non-default settings of one run. They are drawn from its seed. */
import { appendFileSync } from "node:fs"
import type { Random } from "../../../node-agent/core/step/random.ts"
import { settingProblem } from "../../../node-agent/resources/postgresql/description.ts"
import { literal } from "../../../node-agent/resources/postgresql/session.ts"
import type { Machine } from "../../support/machines/machine.ts"
import { configurationOf } from "./data.ts"
import { between, pick } from "./faults.ts"
import { ask } from "./sessions.ts"

type Settings = Readonly<Record<string, string>>

/** Each group is drawn in half of the runs, for `postgresql.conf` or, if it is allowed there, for `settings`. */
const groups: readonly Settings[] = [
  { wal_level: "logical" },
  { synchronous_commit: "remote_apply" },
  { max_standby_streaming_delay: "-1" },
  { hot_standby_feedback: "on" },
  { recovery_target_time: "2020-01-01 00:00:00+00", recovery_target_action: "pause" },
  { recovery_min_apply_delay: "1h", restore_command: "false" },
  { archive_timeout: "10s" },
  { checkpoint_timeout: "30s" },
  { max_slot_wal_keep_size: "128MB" },
  { wal_compression: "on", wal_recycle: "off", wal_init_zero: "off" },
  { restart_after_crash: "off" },
  { track_commit_timestamp: "on" },
  { password_encryption: "md5" },
  { idle_session_timeout: "500ms", idle_in_transaction_session_timeout: "500ms" },
  { datestyle: "German", timezone: "Asia/Kathmandu", bytea_output: "escape" },
]

/** Each is drawn in half of the runs. The agent's own sessions use this role. */
const roleDefaults: Settings = {
  default_transaction_read_only: "on",
  default_transaction_isolation: "serializable",
  statement_timeout: "5ms",
  lock_timeout: "1ms",
  search_path: "nowhere",
}

/** On each machine's data disk. */
export const tablespaceDirectory = "/var/lib/postgresql/space"

export class Variation {
  /** For the key `settings`. */
  readonly settings: Record<string, string> = {}
  readonly hasTablespace: boolean
  /** For `postgresql.conf` on all machines. */
  readonly #file: Record<string, string> = {}
  readonly #ofRole: Settings
  readonly #connections: ReadonlyMap<string, number>

  /** `always` is not drawn, but its place is. */
  constructor(random: Random, machines: readonly string[], always: Settings) {
    const coin = (): boolean => pick({ random }, [true, false])
    for (const group of [always, ...groups.filter(coin)]) {
      const isAllowed = Object.entries(group).every((each) => settingProblem(...each) === undefined)
      Object.assign(coin() && isAllowed ? this.settings : this.#file, group)
    }
    this.#ofRole = Object.fromEntries(Object.entries(roleDefaults).filter(coin))
    const differing = coin() ? machines : []
    this.#connections = new Map(differing.map((name) => [name, between({ random }, 60, 160)]))
    this.hasTablespace = coin()
  }

  has(name: string, value: string): boolean {
    return (this.settings[name] ?? this.#file[name]) === value
  }

  describe(): readonly string[] {
    const list = (title: string, entries: Iterable<readonly [string, unknown]>): readonly string[] =>
      [...entries].map(([name, value], index) => `${(index > 0 ? "" : title).padEnd(17)}${name} = ${value}`)
    return [
      ...list("postgresql.conf", Object.entries(this.#file)),
      ...list("max_connections", this.#connections),
      ...list("settings", Object.entries(this.settings)),
      ...list("role postgres", Object.entries(this.#ofRole)),
      ...list("tablespace", this.hasTablespace ? [["space", tablespaceDirectory]] : []),
    ]
  }

  /** Before any server runs. */
  install(machine: Machine): void {
    const connections = this.#connections.get(machine.name)
    const all = { ...this.#file, ...(connections === undefined ? {} : { max_connections: `${connections}` }) }
    const lines = Object.entries(all).map(([name, value]) => `${name} = ${literal(value)}\n`)
    appendFileSync(configurationOf(machine, "postgresql.conf"), lines.join(""))
    if (this.hasTablespace) machine.run("install", "--directory", "--owner=postgres", tablespaceDirectory)
  }

  /** Before the tables are created. */
  async apply(primary: Machine): Promise<void> {
    const ofRole = { ...this.#ofRole, ...(this.hasTablespace ? { default_tablespace: "space" } : {}) }
    if (this.hasTablespace) await ask(primary, `CREATE TABLESPACE space LOCATION '${tablespaceDirectory}'`)
    for (const [name, value] of Object.entries(ofRole))
      await ask(primary, `ALTER ROLE postgres SET ${name} = ${literal(value)}`)
  }
}
