/** Finds errors in `pg_hba.conf` and `pg_ident.conf`, which a running server does not show (SPEC PG31.4). */
import type { Note } from "../../notes.ts"
import type { Instance } from "../instance.ts"
import { Refused, type Session } from "../session.ts"

interface LoginFile {
  readonly setting: string
  readonly view: string
  /** It is null in a line that cannot be parsed. The column `error` also has mere warnings. */
  readonly column: string
  /** The first version of PostgreSQL that has the view. */
  readonly since: number
  readonly harm: string
}

const loginFiles: readonly LoginFile[] = [
  {
    setting: "hba_file",
    view: "pg_hba_file_rules",
    column: "type",
    since: 10,
    harm: "the server would not start again",
  },
  {
    setting: "ident_file",
    view: "pg_ident_file_mappings",
    column: "map_name",
    since: 15,
    harm: "logins that use a map would fail after a restart",
  },
]

export interface LoginFindings {
  /** The files that were read, with the included ones. */
  readonly files: readonly string[]
  readonly note: Note | undefined
  readonly preventsStart: boolean
}

export async function checkLoginFiles(instance: Instance): Promise<LoginFindings> {
  // Parsing may look up the names of RADIUS servers, which must not hold up the checks.
  const session = instance.connect()
  try {
    const files: string[] = []
    for (const each of loginFiles.filter(({ since }) => instance.version >= since)) {
      const { read, place } = await parse(session, each)
      files.push(...read)
      if (place === undefined) continue
      const fix = `Find the error with: SELECT * FROM ${each.view} WHERE error IS NOT NULL`
      const note = { effect: "fault", text: `${place} has an error, so ${each.harm}`, fix } as const
      return { files, note, preventsStart: each.setting === "hba_file" }
    }
    return { files, note: undefined, preventsStart: false }
  } finally {
    session.close()
  }
}

/** `place` is that of the first error. */
async function parse(
  session: Session,
  { setting, view, column }: LoginFile,
): Promise<{ readonly read: readonly string[]; readonly place: string | undefined }> {
  const [[path = '""'] = []] = await session.query(`SELECT to_json(current_setting('${setting}'))`)
  const main: string = JSON.parse(path)
  try {
    // PostgreSQL 16 has added included files, and the column `file_name`.
    const rows = await session.query(
      `SELECT to_jsonb(r) -> 'file_name', line_number, ${column} IS NULL FROM ${view} r`,
    )
    const fileOf = (name = ""): string => JSON.parse(name || "null") ?? main
    const [file, line] = rows.find(([, , isInvalid]) => isInvalid === "t") ?? []
    const read = [main, ...rows.map(([name]) => fileOf(name))]
    return { read, place: line === undefined ? undefined : `${fileOf(file)} line ${line}` }
  } catch (cause) {
    // The file is missing, or the server may not read it. A server without maps needs no such file.
    if (!(cause instanceof Refused && ["58P01", "42501"].includes(cause.code))) throw cause
    return { read: [main], place: setting === "hba_file" ? main : undefined }
  }
}
