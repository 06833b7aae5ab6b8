import { describe, expect, it } from "vitest"
import { settingProblem } from "../../../../node-agent/resources/postgresql/description.ts"

describe("[C17] settings of PostgreSQL", () => {
  it.each([
    [
      "fsync",
      "off",
      'fsync is "off", expected "on", because otherwise a crash would lose acknowledged writes',
    ],
    ["FULL_PAGE_WRITES", "off", "a crash would lose acknowledged writes"],
    ["synchronous_commit", "local", 'synchronous_commit is "local", expected "on" or "remote_apply"'],
    ["wal_level", "minimal", "there would be no replication"],
    ["recovery_min_apply_delay", "5min", "a failover would wait for the delay"],
    ["restore_command", "cp /archive/%f %p", "a standby could get WAL from a source other than the primary"],
    ["synchronous_standby_names", "*", "the agent sets it, from the in-sync set"],
    ["recovery_target_time", "2026-01-01", "restore a backup by hand"],
    ["archive_mode", "always", "standbys must not archive WAL"],
    ["listen_addresses", "localhost", "no standby could connect"],
    ["Quorumbeat.phase", "open", "the agent keeps its own state there"],
    ["port", "5433", "use the key port"],
  ])("%s = %s is refused", (name, value, reason) => {
    expect(settingProblem(name, value)).toContain(reason)
  })

  it.each([
    ["shared_buffers", "8GB"],
    ["synchronous_commit", "remote_apply"],
    ["wal_level", "logical"],
    ["archive_mode", "on"],
    ["listen_addresses", "10.0.0.1"],
    ["recovery_target_timeline", "latest"],
  ])("%s = %s is taken", (name, value) => {
    expect(settingProblem(name, value)).toBeUndefined()
  })
})
