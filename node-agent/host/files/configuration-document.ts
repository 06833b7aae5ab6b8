/**
 * A configuration as sent over the ring and stored in the durable record (SPEC LC1): deflated, in base64.
 *
 * It holds the text of the file with its comments, and the parsed content, so that receivers do not parse
 * TOML.
 */

import { readFileSync } from "node:fs"
import { deflateRawSync, inflateRawSync } from "node:zlib"
import { assert } from "../../../protocol/assert.ts"
import { bounds } from "../../../protocol/configuration/bounds.ts"
import type { ClusterConfig, NextStep } from "../../../protocol/configuration/cluster.ts"
import { parseConfig } from "../../../protocol/configuration/read.ts"
import { kinds } from "../../resources/kinds.ts"
import { decodeText } from "./text.ts"
import { plainOfText, sha256Hex } from "./toml-file.ts"

/** Maximum inflated size: twice the largest configuration file. */
const contentBytesMax = 1_048_576

interface Content {
  readonly text: string
  readonly plain: unknown
  /** Agents before 0.3.0 ignore this field but pass it on. */
  readonly nextStep?: NextStep | undefined
}

export interface ConfigurationDocument {
  readonly config: ClusterConfig
  /** Text of the file that an operator applied. */
  readonly text: string
}

/** Creates a document from a file that has already been validated. */
export function documentOfFile(path: string): string {
  const read = decodeText(readFileSync(path))
  assert(read.kind === "ok", "the file has been read before")
  return documentOf(read.value)
}

/** Creates a document from the text of a valid file. */
export function documentOf(text: string, nextStep?: NextStep): string {
  const content: Content = { text, plain: plainOfText(text), nextStep }
  return deflateRawSync(JSON.stringify(content), { level: 9 }).toString("base64")
}

/** Explains why a valid file is too large to apply to a running cluster, or returns `undefined`. */
export function tooLongToApply(text: string): string | undefined {
  const { length } = documentOf(text)
  if (length <= bounds.documentCharacters) return undefined
  return (
    `the file has ${length} characters after compression, expected at most ${bounds.documentCharacters}: ` +
    "it cannot be applied to a running cluster; shorten its comments"
  )
}

/**
 * Reads documents for the core, which requests the same one several times. A large one takes 20 ms, so the
 * last result is cached.
 */
export function configurationReader(): (document: string) => ClusterConfig | undefined {
  let last: { readonly document: string; readonly config: ClusterConfig | undefined } | undefined
  return (document) => {
    if (last?.document !== document) last = { document, config: readDocument(document)?.config }
    return last.config
  }
}

function contentOf(document: string): Content | undefined {
  try {
    const bytes = inflateRawSync(Buffer.from(document, "base64"), { maxOutputLength: contentBytesMax })
    const content: Content = JSON.parse(bytes.toString("utf8"))
    return typeof content?.text === "string" ? content : undefined
  } catch {
    // The text is not deflated, not JSON, or too long.
    return undefined
  }
}

/** The file's text in a document that has been validated. Validating it again would delay the ring. */
export function textOfDocument(document: string): string | undefined {
  return contentOf(document)?.text
}

/** Returns `undefined` if the text is not a valid document. */
export function readDocument(document: string): ConfigurationDocument | undefined {
  const content = contentOf(document)
  if (content === undefined) return undefined
  try {
    const config = parseConfig(content.plain, kinds, sha256Hex)
    if (config.kind === "error") return undefined
    const { text, nextStep } = content
    if (nextStep === undefined) return { config: config.value, text }
    return isNextStep(nextStep) ? { config: { ...config.value, nextStep }, text } : undefined
  } catch {
    // A field has an unexpected type.
    return undefined
  }
}

function isNextStep({ document, site, destroyed, lastVersion, adds = [], newestKey }: NextStep): boolean {
  return (
    typeof document === "string" &&
    typeof site === "string" &&
    Array.isArray(destroyed) &&
    Array.isArray(adds) &&
    Number.isInteger(lastVersion) &&
    (newestKey === undefined || Number.isInteger(newestKey.since))
  )
}
