/**
 * Merges the file of `config apply --ensure` into the active one. The operator owns the top-level keys that
 * the file has. The cluster owns its version, its members and their keys, which commands such as `join` and
 * `key rotate-node` change.
 */
import { isSameData } from "../../../../protocol/canonical.ts"
import { type ConfigPath, dotted, isTable } from "../../../../protocol/configuration/errors.ts"
import { parseConfig } from "../../../../protocol/configuration/read.ts"
import {
  type LocatedError,
  numberWarnings,
  placeOf,
  readToml,
} from "../../../../protocol/configuration/toml/toml.ts"
import { err, ok, type Result } from "../../../../protocol/result.ts"
import { plainOfText, sha256Hex } from "../../../host/files/toml-file.ts"
import { kinds } from "../../../resources/kinds.ts"
import { TomlEditor } from "./toml-editor.ts"

interface Merged {
  /** Valid, with the version of the active file. */
  readonly text: string
  readonly warnings: readonly string[]
}

/** A `[[node]]`, `[[site]]` or `[witness]` of the wanted file, and where the active file has it. */
interface Member {
  readonly table: unknown
  readonly own: ConfigPath
  readonly there: ConfigPath | undefined
}

/** The commands that add each kind of member. */
const addedBy: Readonly<Record<string, string>> = {
  node: "invite",
  site: "invite --site NAME",
  witness: "witness add INVITATION",
}

/** Errors have their places in `wanted`. */
export function mergedText(active: string, wanted: string): Result<Merged, readonly LocatedError[]> {
  const read = readToml(wanted)
  if (read.kind === "error") return err([{ ...read.error, key: "" }])
  const { plain, places } = read.value
  const errorAt = (path: ConfigPath, message: string): LocatedError => {
    return { ...placeOf(path, places), key: dotted(path), message }
  }
  const source = new TomlEditor(wanted)
  let file = new TomlEditor(active)
  const members = membersOf(source, file)
  const warnings: string[] = [...numberWarnings(places)]
  for (const { table, own, there } of members) {
    if (there === undefined || !isTable(table)) {
      const advice = `add it with \`quorumbeat ${addedBy[String(own[0])]}\` first`
      return err([errorAt(own, `expected a ${own[0]} that the cluster has; ${advice}`)])
    }
    for (const [key, value] of Object.entries(table)) {
      if (isSameData(file.get([...there, key]), value)) continue
      if (key !== "public_key") file = file.set([...there, key], value)
      else warnings.push(`${dotted([...own, key])} is ignored, because the cluster has another key`)
    }
  }
  for (const [key, value] of Object.entries(plain))
    if (key !== "version" && !Object.hasOwn(addedBy, key) && !isSameData(file.get([key]), value))
      file = file.copy(key, source)
  const config = parseConfig(plainOfText(file.text), kinds, sha256Hex)
  if (config.kind === "ok") return ok({ text: file.text, warnings })
  return err(
    config.error.map(({ path, message }) => {
      const member = members.find(({ there = [] }) => there.every((key, index) => path[index] === key))
      if (member !== undefined) return errorAt([...member.own, ...path.slice(member.own.length)], message)
      // The same index would name another member in the wanted file.
      const isKept = Object.hasOwn(addedBy, path[0] ?? "")
      return isKept ? errorAt([], `${dotted(path)} of the cluster: ${message}`) : errorAt(path, message)
    }),
  )
}

function membersOf(source: TomlEditor, active: TomlEditor): readonly Member[] {
  return Object.keys(addedBy).flatMap((kind): readonly Member[] => {
    const value = source.get([kind])
    if (value === undefined) return []
    if (!Array.isArray(value))
      return [{ table: value, own: [kind], there: isTable(active.get([kind])) ? [kind] : undefined }]
    return value.map((table, index) => {
      return { table, own: [kind, index], there: active.find(kind, String(Object(table).name)) }
    })
  })
}
