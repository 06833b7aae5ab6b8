/** Finds the files of an `include`, also if the configuration was copied from another machine. */
import { readdirSync, statSync } from "node:fs"
import { dirname, isAbsolute, join, resolve } from "node:path"
import { tryOr } from "../../../../protocol/result.ts"
import { inputFailure, type Place } from "../draft.ts"

export const usualDirectory = "/etc/keepalived"
const patternMax = 1_024
const pathsMax = 1_000
/** Matching a name takes time in its length to this power. */
const starsMax = 3

/** Sorted as by glob(3). Empty if there is no such file. */
export function includedFiles(pattern: string, place: Place, mainFile: string): readonly string[] {
  if (pattern.length > patternMax) throw inputFailure(place, `include: longer than ${patternMax} characters`)
  return alternatives(pattern, place).flatMap((each) => {
    const candidates = isAbsolute(each) ? copiesOf(each, dirname(mainFile)) : [[dirname(place.file), each]]
    for (const [base = "", rest = ""] of candidates) {
      const parts = rest.split("/").filter((part) => part !== "")
      const wildcard = parts.findIndex((part) => /[*?[]/.test(part))
      const fixed = join(base, ...(wildcard === -1 ? parts : parts.slice(0, wildcard)))
      if (wildcard === -1 ? kindOf(fixed) === "file" : kindOf(fixed) === "directory")
        return wildcard === -1 ? [fixed] : matches(fixed, parts.slice(wildcard), place)
    }
    return []
  })
}

/** This machine's own keepalived directory must not stand in for that of another node. */
function copiesOf(path: string, directory: string): readonly (readonly [base: string, rest: string])[] {
  const own = `${resolve(directory)}/`
  if (path.startsWith(own)) return [[directory, path.slice(own.length)]]
  if (own === `${usualDirectory}/`) return [["/", path]]
  const [, below] = /^(?:\/usr\/local)?\/etc\/keepalived\/(.*)$/.exec(path) ?? []
  return below === undefined
    ? [
        [directory, path],
        ["/", path],
      ]
    : [[directory, below]]
}

/** Expands `{a,b}`. */
function alternatives(pattern: string, place: Place): readonly string[] {
  const open = [pattern]
  const done = new Set<string>()
  for (let steps = 0, next = open.pop(); next !== undefined; next = open.pop(), steps += 1) {
    if (steps > pathsMax) throw inputFailure(place, `include: more than ${pathsMax} alternatives`)
    const found = /\{([^{}]*)\}/.exec(next)
    if (found === null) done.add(next)
    else {
      const before = next.slice(0, found.index)
      const after = next.slice(found.index + found[0].length)
      open.push(
        ...(found[1] ?? "")
          .split(",")
          .map((word) => before + word + after)
          .reverse(),
      )
    }
  }
  return [...done]
}

function matches(directory: string, parts: readonly string[], place: Place): readonly string[] {
  let paths = [directory]
  for (const part of parts) {
    const shape = shapeOf(part, place)
    paths = paths
      .filter((path) => kindOf(path) === "directory")
      .flatMap((path) =>
        readdirSync(path)
          .filter((name) => shape.test(name) && (!name.startsWith(".") || part.startsWith(".")))
          .sort()
          .map((name) => join(path, name)),
      )
    if (paths.length > pathsMax) throw inputFailure(place, `include: more than ${pathsMax} files`)
  }
  return paths.filter((path) => kindOf(path) === "file")
}

function shapeOf(part: string, place: Place): RegExp {
  if ((part.match(/\*+/g) ?? []).length > starsMax)
    throw inputFailure(place, `include: more than ${starsMax} * in one name`)
  const source = part.replaceAll(/\*+|\[[!^]?[\w.-]+\]|\W/g, (text) => {
    if (text.startsWith("*")) return ".*"
    if (text.length > 1) return text.replace("[!", "[^")
    return text === "?" ? "." : `\\${text}`
  })
  try {
    return new RegExp(`^${source}$`, "s")
  } catch {
    throw inputFailure(place, "include: invalid range in [ ]")
  }
}

/** A pipe or a device is neither, because reading it might never end. */
function kindOf(path: string): "file" | "directory" | undefined {
  const stat = tryOr(() => statSync(path), undefined)
  return stat?.isFile() ? "file" : stat?.isDirectory() ? "directory" : undefined
}
