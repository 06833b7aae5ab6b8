/** Looks behind `env`, `runuser` and `sh -c`, which exist on every node, for the program that they run. */
import { basename, join } from "node:path"
import { canRun } from "../interpreter.ts"

const systemPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

/** Where a script may find its programs. */
export function programFolders(): readonly string[] {
  return `${process.env.PATH ?? ""}:${systemPath}`.split(":").filter(Boolean)
}

export function wrappedProblems(words: readonly string[]): readonly string[] {
  const folders = programFolders()
  return wrappedIn(words).flatMap((program) => {
    if (program.startsWith("/")) return canRun(program) ? [] : `${program} cannot be run`
    const isFound = program.includes("/") || folders.some((folder) => canRun(join(folder, program)))
    return isFound ? [] : `${program} is not in the PATH`
  })
}

function wrappedIn([first = "", ...rest]: readonly string[]): readonly string[] {
  const from = (at: number): readonly string[] => [...rest.slice(at, at + 1), ...wrappedIn(rest.slice(at))]
  const wrapper = basename(first)
  if (wrapper === "runuser") return rest.includes("--") ? from(rest.indexOf("--") + 1) : []
  if (wrapper === "env") {
    const at = rest.findIndex((word) => !/^(?!PATH=)\w+=/.test(word))
    if (at === -1 || /^-|=/.test(rest[at] ?? "")) return []
    const script = rest.includes('eval "$RUN"') ? rest.find((word) => word.startsWith("RUN=")) : undefined
    return [...from(at), ...firstProgram(script?.slice("RUN=".length))]
  }
  if (!/^(ba|da)?sh$/.test(wrapper) || rest[0] !== "-c") return []
  return /^"\$@"|; exec "\$@"$/.test(rest[1] ?? "") ? from(3) : firstProgram(rest[1])
}

/** Only an absolute path is certainly no builtin, and the script must not carry on without it. */
function firstProgram(script = ""): readonly string[] {
  if (/\|\|(?!\s*exit [1-9])|[;\n]/.test(script)) return []
  return /^(?:exec )?(\/[\w./+-]+)(?:\s|$)/.exec(script)?.slice(1) ?? []
}
