/**
 * What a command has changed, for `--json`. The code that makes a change notes it here, however deep below
 * the command it runs. A command that notes nothing counts as a change, so "unchanged" is never a guess.
 */
import { printJson, takeWarnings, withTextOnStderr } from "../../host/output.ts"

let changed: boolean | undefined
let fields: object = {}
let hasWarnings = false

/** Notes whether one part of the command has changed anything. */
export function noteChange(hasChanged = true): void {
  changed ||= hasChanged
}

/** Adds fields to the command's JSON document. */
export function noteFields(more: object): void {
  fields = { ...fields, ...more }
}

/** The document gets the field `warnings`, with every warning that the command prints. */
export function noteWarnings(): void {
  hasWarnings = true
}

/** Whether any part has noted a change. */
export function isChangeNoted(): boolean {
  return changed === true
}

/**
 * Runs a command with its text on standard error, and then prints the document. A command that throws prints
 * none, unless it has shown a result.
 */
export async function withOutcome(
  run: (show: (data: unknown) => void) => number | Promise<number>,
): Promise<number> {
  changed = undefined
  fields = {}
  hasWarnings = false
  takeWarnings()
  let hasResult = false
  const show = (data: unknown): void => {
    noteFields(Object(data))
    hasResult = true
  }
  try {
    const status = await withTextOnStderr(() => run(show))
    hasResult = true
    return status
  } finally {
    if (hasResult)
      printJson(
        { ...fields, ...(hasWarnings ? { warnings: takeWarnings() } : {}), changed: changed ?? true },
        2,
      )
  }
}
