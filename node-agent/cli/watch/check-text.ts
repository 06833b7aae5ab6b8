/** Turns the command line of `quorumbeat watch add` into a `[[check]]` table. */
import { isAbsolute, resolve } from "node:path"
import { bounds } from "../../../protocol/configuration/bounds.ts"
import { defaultFullPercent } from "../../../protocol/configuration/check-keys.ts"
import { usageFailure } from "../../host/output.ts"
import type { Options, Values } from "../command-line/description.ts"
import { inline } from "../config/text/toml-editor.ts"
import { findProgram } from "../find-program.ts"
import { readDuration } from "../time.ts"

export const checkOptions = {
  disk: { value: "DIR", about: "fail when the file system of DIR is nearly out of space or inodes" },
  full: {
    value: "PERCENT",
    range: [1, 100],
    about: `with --disk: usage at which it fails (default ${defaultFullPercent})`,
  },
  file: { value: "FILE", about: "fail when FILE is missing, or older than --max-age" },
  "max-age": { value: "DURATION", about: "with --file: for example 26h for a nightly job" },
  node: { value: "NODE", multiple: true, about: "node that runs the check (default: all). Can be repeated" },
  every: { value: "DURATION", default: "10s", about: "interval between runs, and time limit of each" },
  user: { value: "NAME", about: "user that runs the check (default: that of the agent)" },
  "private-output": { about: "send the witness only the exit status, and not the last line of output" },
} as const satisfies Options

/** In ms. From this interval on, a second run to confirm a result would delay the page too much. */
const longInterval = 60_000

export function checkTable(
  name: string,
  [program, ...rest]: readonly string[],
  asked: Values<typeof checkOptions>,
): string {
  const { disk, full, file, "max-age": maxAge } = asked
  if ([disk, file, program].filter((subject) => subject !== undefined).length !== 1)
    throw usageFailure("expected exactly one of --disk DIR, --file FILE and -- PROGRAM")
  if (full !== undefined && disk === undefined) throw usageFailure("--full needs --disk")
  if ((file === undefined) !== (maxAge === undefined))
    throw usageFailure("--file and --max-age are needed together")
  const interval = readDuration("--every", asked.every)
  if (interval === 0 || interval > bounds.resourceTimeout)
    throw usageFailure(`--every ${asked.every}: expected 1s to 1h`)
  const runs = interval < longInterval ? 2 : 1
  const keys = {
    name,
    watch: true,
    nodes: asked.node.length === 0 ? undefined : [...new Set(asked.node)],
    // A program with an absolute path may exist only on another node.
    run:
      program === undefined
        ? undefined
        : [isAbsolute(program) ? program : resolve(findProgram(program)), ...rest],
    disk: disk && resolve(disk),
    full_percent: full,
    file: file && resolve(file),
    max_age_s: maxAge === undefined ? undefined : readDuration("--max-age", maxAge) / 1_000,
    user: asked.user,
    interval_ms: interval,
    fall: runs,
    rise: runs,
    send_output: !asked["private-output"],
  }
  const lines = Object.entries(keys).flatMap(([key, value]) =>
    value === undefined ? [] : `${key} = ${inline(value)}\n`,
  )
  return `[[check]]\n${lines.join("")}`
}

const optionOfKey: Readonly<Record<string, string>> = {
  name: "NAME",
  run: "PROGRAM",
  nodes: "--node",
  max_age_s: "--max-age in seconds",
}

/** The operator has typed options, and has not seen the table. */
export function withOptionNames(errors: string): string {
  return errors.replaceAll(
    /check\[\d+\]\.(\w+)(\[\d+\])?/g,
    (_, key: string) => optionOfKey[key] ?? `--${key}`,
  )
}
