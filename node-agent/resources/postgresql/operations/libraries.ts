/**
 * Finds preloaded libraries that are not installed (SPEC PG31.5, PG33). PostgreSQL accepts any name in its
 * files, and fails only when it loads the library: at the server's start, or at a client's login.
 */
import { statSync } from "node:fs"
import { resolve } from "node:path"
import { tryOr } from "../../../../protocol/result.ts"
import type { Instance } from "../instance.ts"

export interface LibraryFindings {
  /** Where PostgreSQL would look for the libraries. */
  readonly files: readonly string[]
  /** Names the first missing library, and the line that lists it. */
  readonly problem: string | undefined
}

export const libraryFix = "Correct that line, or install the library on this node."

export async function checkLibraries(
  instance: Instance,
  setting: "shared_preload_libraries" | "session_preload_libraries",
): Promise<LibraryFindings> {
  const line = await lastLineOf(instance, setting)
  // If the server does not start with a new value of the key `settings`, the agent uses the old one (PG16).
  if (line === undefined || (line.awaitsRestart && instance.configured.isInFile(setting)))
    return { files: [], problem: undefined }
  const [[libdir = ""] = []] = await instance.query("SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR'")
  const path = (await lastLineOf(instance, "dynamic_library_path"))?.value ?? "$libdir"
  const filesOf = (name: string): readonly string[] =>
    [name, ...(name.includes("/") ? [] : path.split(":").map((folder) => `${folder}/${name}`))]
      .map((file) => resolve(instance.data, file.replace(/^\$libdir/, libdir)))
      .flatMap((file) => [file, `${file}.so`])
  const names = namesIn(line.value)
  const missing = names.find((name) => !filesOf(name).some(isFile))
  const problem = `${line.place} preloads the library ${JSON.stringify(missing)}, which is not installed`
  return { files: names.flatMap(filesOf), problem: missing === undefined ? undefined : problem }
}

interface SettingLine {
  readonly value: string
  readonly place: string
  readonly awaitsRestart: boolean
}

async function lastLineOf(instance: Instance, setting: string): Promise<SettingLine | undefined> {
  const [[json] = []] = await instance.query(`SELECT jsonb_build_object('value', setting,
    'place', sourcefile || ' line ' || sourceline, 'awaitsRestart', error IS NOT NULL)
    FROM pg_file_settings WHERE lower(name) = '${setting}' ORDER BY seqno DESC LIMIT 1`)
  return json === undefined ? undefined : JSON.parse(json)
}

/** A comma in double quotes is part of a name. `ALTER SYSTEM SET ... = 'a, b'` writes such a name. */
function namesIn(list: string): readonly string[] {
  return [...list.matchAll(/"((?:[^"]|"")*)"|[^\s,][^,]*/g)].map(
    ([plain, quoted]) => quoted?.replaceAll('""', '"') ?? plain.trim(),
  )
}

function isFile(path: string): boolean {
  return tryOr(() => statSync(path).isFile(), false)
}
