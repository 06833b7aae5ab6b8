/** A WAL archive that all machines share, a base backup, and the restore of both into a separate server. */
import {
  chownSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from "node:fs"
import { join } from "node:path"
import { Child, run } from "../../support/cluster/child.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import type { Machine } from "../../support/machines/machine.ts"
import { port } from "../../support/postgresql/quorumbeat.ts"
import { primaryOf, type Scene } from "./faults.ts"
import { ask, postgres, program, target } from "./sessions.ts"
import { statusIsClear } from "./status.ts"
import { tablespaceDirectory } from "./variation.ts"

/** Time in ms for the archiver to catch up, and for a restore. */
const limit = 240_000

/** `ln` refuses to overwrite a file, and a power failure cannot leave half of one. */
const script = `cd "$(dirname "$0")" || exit 1
case $(cat state) in slow) sleep 3 ;; failing) exit 1 ;; esac
copy=$(mktemp incoming/XXXXXXXX) && cp "$OLDPWD/$1" "$copy" && ln "$copy" "wal/$2"
status=$?
rm -f "$copy"
exit $status
`

/** The part of a segment's name after the timeline. These sort in the order of the WAL. */
const placeOf = (file: string): string => file.slice(8, 24)

export class Archive {
  readonly #folder: string
  #restores = 0

  constructor(folder: string) {
    this.#folder = folder
    for (const name of ["", "incoming", "wal"]) this.#create(name)
    writeFileSync(this.#path("archive.sh"), script)
    this.state = "working"
  }

  get settings(): Readonly<Record<string, string>> {
    return { archive_mode: "on", archive_command: `sh ${this.#path("archive.sh")} %p %f` }
  }

  set state(state: "working" | "slow" | "failing") {
    writeFileSync(this.#path("state"), state)
  }

  /** The backup has no WAL, so a restore depends on the archive from its first record. */
  async backUp(primary: Machine): Promise<void> {
    const options = ["--format=tar", "--wal-method=none", "--checkpoint=fast", "--no-sync"]
    await run(program("pg_basebackup", "-d", target(primary), "-D", this.#path("backup"), ...options))
  }

  /** Resolves when all WAL so far should be in the archive. */
  async complete(scene: Scene): Promise<void> {
    const [last = ""] = await ask(await primaryOf(scene), "SELECT pg_walfile_name(pg_switch_wal())")
    const what = `${last} is archived`
    await waitFor({ what, limit, interval: 200 }, () => existsSync(this.#path("wal", last)) || undefined)
    await statusIsClear(scene)
  }

  /** Restores as docs/how-to/postgresql/backups.md says, and returns the numbers that were written. */
  async restore(): Promise<readonly number[]> {
    const folder = this.#create(`restore-${++this.#restores}`)
    const data = await this.#unpack(folder)
    const settings = {
      ...{ port, listen_addresses: "", unix_socket_directories: folder, fsync: "off", hot_standby: "off" },
      ...{
        archive_mode: "off",
        max_prepared_transactions: 2,
        restore_command: `cp ${this.#path("wal")}/%f %p`,
      },
    }
    const options = Object.entries(settings).map(([name, value]) => `--${name}=${value}`)
    const logFile = join(folder, "server.log")
    const server = new Child({
      name: "restore",
      program: program("postgres", "-D", data, ...options),
      logFile,
    })
    try {
      return await waitFor({ what: "the restore ends", limit, interval: 500 }, async () => {
        if (!server.isRunning) throw new Error(`the restored server ${server.fate}: ${server.lastWords()}`)
        return (await ask(folder, "SELECT number FROM written").catch(() => undefined))?.map(Number)
      })
    } finally {
      server.signal("SIGQUIT")
      await server.ended
    }
  }

  /** Takes one segment after the backup out of the archive, on all timelines. Returns its names. */
  removeSegment(): readonly string[] {
    const files = readdirSync(this.#path("wal")).toSorted()
    const label = readFileSync(
      this.#path("wal", files.find((file) => file.endsWith(".backup")) ?? ""),
      "utf8",
    )
    const end = placeOf(/^STOP WAL LOCATION.*file (\w+)/m.exec(label)?.[1] ?? "")
    const segments = files.filter((file) => /^\w{24}$/.test(file) && placeOf(file) > end)
    const places = segments.map(placeOf).toSorted()
    const removed = segments.filter((file) => placeOf(file) === places[Math.floor((places.length - 1) / 2)])
    for (const file of removed) renameSync(this.#path("wal", file), this.#path(`removed-${file}`))
    return removed
  }

  /** Returns the data directory. */
  async #unpack(folder: string): Promise<string> {
    const [data, space] = [join(folder, "data"), join(folder, "space")]
    for (const file of readdirSync(this.#path("backup")).filter((each) => each.endsWith(".tar"))) {
      const into = file === "base.tar" ? data : space
      await run(["install", "--directory", "--owner=postgres", "--mode=700", into])
      await run([
        "tar",
        "--extract",
        "--exclude=standby.signal",
        "-f",
        this.#path("backup", file),
        "-C",
        into,
      ])
    }
    const edit = (file: string, change: (text: string) => string): void => {
      const path = join(data, file)
      writeFileSync(path, change(existsSync(path) ? readFileSync(path, "utf8") : ""))
      chownSync(path, postgres.user, postgres.group)
    }
    const ofAgent = /^(synchronous_standby_names|synchronized_standby_slots|primary_|quorumbeat\.).*\n/gm
    edit("postgresql.auto.conf", (text) => text.replace(ofAgent, ""))
    edit("tablespace_map", (text) => text.replace(tablespaceDirectory, space))
    // Debian keeps the configuration outside the data directory, so the backup has none.
    edit("pg_hba.conf", () => "local all postgres peer\n")
    for (const file of ["postgresql.conf", "pg_ident.conf", "recovery.signal"]) edit(file, () => "")
    return data
  }

  #create(name: string): string {
    mkdirSync(this.#path(name))
    chownSync(this.#path(name), postgres.user, postgres.group)
    return this.#path(name)
  }

  #path(...names: readonly string[]): string {
    return join(this.#folder, ...names)
  }
}
