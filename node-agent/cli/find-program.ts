/** Finds a program that is named on the command line. */
import { delimiter, join } from "node:path"
import { failure } from "../host/output.ts"
import { canRun } from "../resources/interpreter.ts"

/** As in a shell, a name with a slash is a path, other names are searched in PATH. */
export function findProgram(name: string): string {
  const directories = (process.env.PATH ?? "").split(delimiter)
  const candidates = name.includes("/") ? [name] : directories.map((directory) => join(directory, name))
  const found = candidates.find(canRun)
  if (found === undefined) throw failure(`${name}: not found, or not executable`)
  return found
}
