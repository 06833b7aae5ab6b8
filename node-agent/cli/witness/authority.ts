/** The option `--witness-ca` of all commands that talk to the witness. */

import { existsSync, mkdirSync } from "node:fs"
import { dirname } from "node:path"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { readAuthorities } from "../../host/files/authorities.ts"
import { replaceFileNow } from "../../host/files/replace.ts"
import { print, valid } from "../../host/output.ts"
import type { Options } from "../command-line/description.ts"
import { noteChange } from "../command-line/outcome.ts"
import { hasText } from "../input.ts"

export const authorityOption = {
  "witness-ca": {
    value: "FILE",
    about:
      "PEM certificates of the private CA that issued the witness's certificate " +
      `(default ${defaultPaths.witnessAuthority}, if it exists)`,
  },
} as const satisfies Options

/** The validated CA file, or `undefined` if the public CAs are enough. */
export function authorityFile(file: string | undefined): string | undefined {
  const path = file ?? (existsSync(defaultPaths.witnessAuthority) ? defaultPaths.witnessAuthority : undefined)
  if (path !== undefined) authoritiesIn(path)
  return path
}

/** Makes this process trust the private CA too. */
export function trustAuthority(file: string | undefined): void {
  const path = authorityFile(file)
  if (path !== undefined) trustCertificates(authoritiesIn(path))
}

/** Each text has one or more certificates as PEM. */
export function trustCertificates(texts: readonly string[]): void {
  const certificates = texts.flatMap(
    (text) => text.match(/-----BEGIN [^-]+-----[^-]+-----END [^-]+-----/g) ?? [],
  )
  // Most commands do not need this module, which is slow to load.
  const { getCACertificates, setDefaultCACertificates } = process.getBuiltinModule("node:tls")
  setDefaultCACertificates([...getCACertificates("default"), ...certificates])
}

/** The certificates of the CA file as one text, without anything else that the file contains. */
export function authorityText(file: string | undefined): string | undefined {
  const path = authorityFile(file)
  return path && `${authoritiesIn(path).join("\n")}\n`
}

/** Writes the CA file that the agent and the commands read. */
export function storeAuthority(text: string, path: string = defaultPaths.witnessAuthority): void {
  mkdirSync(dirname(path), { recursive: true })
  noteChange(!hasText(path, text))
  replaceFileNow(path, text, { mode: 0o644, survives: "replacement" })
  print(`${path}: written`)
}

function authoritiesIn(path: string): readonly string[] {
  return valid(readAuthorities(path))
}
