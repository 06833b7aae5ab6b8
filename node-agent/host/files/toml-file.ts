/**
 * Reads the configuration file: TOML to the plain object for `protocol/configuration/read.ts`, with the
 * position of every key, so each error names its line.
 *
 * TOML 1.0. Only the first syntax error is reported, because the rest of the text cannot be read reliably
 * after it. All other errors are reported together.
 */

import { createHash } from "node:crypto"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { dotted } from "../../../protocol/configuration/errors.ts"
import { parseConfig } from "../../../protocol/configuration/read.ts"
import { placeOf, readToml } from "../../../protocol/configuration/toml/toml.ts"
import { codeOf, err, type Result, reasonOf } from "../../../protocol/result.ts"
import { kinds } from "../../resources/kinds.ts"
import { readBounded } from "./bounded.ts"
import { decodeText } from "./text.ts"

/** A configuration of 64 nodes and 32 services has about 100 KB. A larger file is not a configuration. */
const fileBytesMax = 262_144

export interface LocatedConfigError {
  /** Both count from 1. A missing key is placed at the table that should contain it. */
  readonly line: number
  readonly column: number
  /**
   * The key as people write it, for example `node[2].links[0]`. Empty if the error concerns the whole file.
   */
  readonly key: string
  /** What was found and what was expected. */
  readonly message: string
}

/** Reads and checks the file. Errors are returned as lines to print. */
export function loadConfigFile(path: string): Result<ClusterConfig, readonly string[]> {
  let bytes: Uint8Array
  try {
    bytes = readBounded(path)
  } catch (cause) {
    return err([`${path}: ${unreadable(cause)}, expected a cluster configuration in TOML`])
  }
  const text = decodeText(bytes)
  if (text.kind === "error") return err([`${path}: ${text.error}`])
  const read = readConfigText(text.value, sha256Hex)
  return read.kind === "ok" ? read : err(formatConfigErrors(path, read.error))
}

/** SHA-256 of a text in UTF-8, in lower-case hexadecimal. Used as the `digest` of `parseConfig`. */
export function sha256Hex(text: string): string {
  return createHash("sha256").update(text, "utf8").digest("hex")
}

/** Reads and checks the text of a file. Errors are in the order of the file. */
export function readConfigText(
  text: string,
  digest: (text: string) => string,
): Result<ClusterConfig, readonly LocatedConfigError[]> {
  if (text.length > fileBytesMax) {
    return err([wholeFile(`found ${text.length} characters, expected at most ${fileBytesMax}`)])
  }
  const toml = readToml(text)
  if (toml.kind === "error") return err([{ ...toml.error, key: "" }])
  const { plain, places } = toml.value
  const config = parseConfig(plain, kinds, digest)
  if (config.kind === "ok") return config
  const errors = config.error.map(({ path, message }) => ({
    ...placeOf(path, places),
    key: dotted(path),
    message,
  }))
  return err(errors.sort((a, b) => a.line - b.line || a.column - b.column))
}

/** Reads a text that a command has made. Its errors have no line, because no file has these lines. */
export function readEditedText(text: string): Result<ClusterConfig, string> {
  const read = readConfigText(text, sha256Hex)
  if (read.kind === "ok") return read
  return err(
    ["the configuration would have errors, so nothing has changed:", ...read.error.map(sentenceOf)].join(
      "\n",
    ),
  )
}

/** The parsed content without further checks. `undefined` if the text is not TOML. */
export function plainOfText(text: string): unknown {
  const toml = readToml(text)
  return toml.kind === "ok" ? toml.value.plain : undefined
}

/**
 * Formats errors as compilers do: `cluster.toml:12:1: timings.lease_ms: found ...`. The name of a rule comes
 * last, because it tells operators little.
 */
export function formatConfigErrors(file: string, errors: readonly LocatedConfigError[]): readonly string[] {
  return errors.map((error) => `${file}:${error.line}:${error.column}: ${sentenceOf(error)}`)
}

function sentenceOf({ key, message }: LocatedConfigError): string {
  return `${key === "" ? "" : `${key}: `}${message.replace(/^(\[[A-Z]+\d+\]) (.*)$/s, "$2 $1")}`
}

function unreadable(cause: unknown): string {
  const code = codeOf(cause)
  if (code === "ENOENT" || code === "ENOTDIR") return "no such file"
  if (code === "EACCES" || code === "EPERM") return "permission denied"
  if (code === "EISDIR") return "a directory"
  return reasonOf(cause)
}

function wholeFile(message: string): LocatedConfigError {
  return { line: 1, column: 1, key: "", message }
}
