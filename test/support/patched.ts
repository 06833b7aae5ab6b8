/**
 * Modules with a rule removed, to show that a check catches what the rule prevents. A patch that does
 * not fit the source fails.
 *
 * Only the patched files and all that import them are loaded once more, under URLs with the number of the copy. All
 * copies share the other modules, so these are loaded and optimized once.
 */
import { readFileSync } from "node:fs"
import { registerHooks, stripTypeScriptTypes } from "node:module"
import { dirname, resolve } from "node:path"
import { fileURLToPath, pathToFileURL } from "node:url"
import type { Patch } from "../../node-agent/build.ts"

const root = resolve(import.meta.dirname, "../..")

/** The exports of `file` (a path from the root), with `patches` applied to whatever it imports. */
export async function importPatched(file: string, patches: readonly Patch[]): Promise<unknown> {
  const entry = resolve(root, file)
  findImporters(entry)
  const copy = copies.push(copyWith(patches)) - 1
  return import(urlIn(copy, entry))
}

/** By number: the program text of each file in a copy. */
const copies: ReadonlyMap<string, string>[] = []

function copyWith(patches: readonly Patch[]): ReadonlyMap<string, string> {
  const copy = new Map<string, string>()
  for (const [path, ofFile] of Map.groupBy(patches, ({ file }) => resolve(root, file))) {
    if (!importers.has(path)) throw new Error(`patch of ${path}: the file is not imported`)
    copy.set(path, stripTypeScriptTypes(ofFile.reduce(applied, readFileSync(path, "utf8"))))
  }
  // The loop also reaches what it adds.
  for (const path of copy.keys())
    for (const importer of importers.get(path) ?? [])
      if (!copy.has(importer)) copy.set(importer, strippedFile(importer))
  return copy
}

function applied(source: string, { file, find, replace }: Patch): string {
  const parts = source.split(find)
  if (parts.length !== 2)
    throw new Error(`patch of ${file}: found ${parts.length - 1} times, not once: ${find}`)
  return parts.join(replace)
}

const stripped = new Map<string, string>()

function strippedFile(path: string): string {
  const text = stripped.get(path) ?? stripTypeScriptTypes(readFileSync(path, "utf8"))
  stripped.set(path, text)
  return text
}

/** For each file that was found, those that import it. */
const importers = new Map<string, Set<string>>()

/** Follows the imports of `entry`, except those of types, which do not exist when the program runs. */
function findImporters(entry: string): void {
  if (importers.has(entry)) return
  importers.set(entry, new Set())
  for (const [, specifier = ""] of readFileSync(entry, "utf8").matchAll(importOfValues)) {
    const imported = resolve(dirname(entry), specifier)
    findImporters(imported)
    importers.get(imported)?.add(entry)
  }
}

const importOfValues = /^(?:import|export) (?!type )[^"]*?from "(\.[^"]+)"$/gm

const parameter = "?copy="

function urlIn(copy: number, path: string): string {
  const { href } = pathToFileURL(path)
  return copies[copy]?.has(path) === true ? `${href}${parameter}${copy}` : href
}

registerHooks({
  resolve: (specifier, context, next) => {
    const [importer = "", copy] = context.parentURL?.split(parameter) ?? []
    if (copy === undefined || !specifier.startsWith(".")) return next(specifier, context)
    const path = fileURLToPath(new URL(specifier, importer))
    return { url: urlIn(Number(copy), path), shortCircuit: true }
  },
  load: (url, context, next) => {
    const [file = "", copy] = url.split(parameter)
    if (copy === undefined) return next(url, context)
    return {
      format: "module",
      source: copies[Number(copy)]?.get(fileURLToPath(file)) ?? "",
      shortCircuit: true,
    }
  },
})
