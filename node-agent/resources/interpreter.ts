/**
 * Finds the interpreter of a script. If it is missing, the kernel returns the same error as for a missing
 * script.
 */
import { closeSync, constants, openSync, readSync } from "node:fs"
import { delimiter, join } from "node:path"
import { canAccess } from "../host/kernel/optional-files.ts"

/** Returns the problem if the `#!` line of a program names an interpreter that cannot be run. */
export function interpreterProblem(program: string): string | undefined {
  const [interpreter = "", ...parameters] = interpreterLine(program)
  if (interpreter === "") return undefined
  if (!canRun(interpreter)) return `${program} needs ${interpreter}, which cannot be run`
  if (!interpreter.endsWith("/env")) return undefined
  // env(1): options and variables come before the name of the program.
  const name = parameters.find((each) => !each.startsWith("-") && !each.includes("="))
  if (name === undefined || isOnPath(name)) return undefined
  return `${program} needs ${name}, which is not installed`
}

export function canRun(program: string): boolean {
  return canAccess(program, constants.X_OK)
}

export function isOnPath(name: string): boolean {
  const folders = (process.env.PATH ?? "").split(delimiter)
  return name.includes("/") ? canRun(name) : folders.some((folder) => canRun(join(folder, name)))
}

/** execve(2): the kernel reads 255 bytes of the line. */
const lineMax = 255

/** The words after `#!`. Empty for binaries and unreadable files. */
function interpreterLine(program: string): readonly string[] {
  const start = Buffer.alloc(lineMax)
  try {
    const file = openSync(program, "r")
    try {
      readSync(file, start, 0, lineMax, 0)
    } finally {
      closeSync(file)
    }
  } catch {
    // A file that is executable but not readable cannot be a script.
    return []
  }
  const [, line = ""] = /^#!([^\n\0]*)/.exec(start.toString("latin1")) ?? []
  return line.split(/\s+/).filter((word) => word !== "")
}
