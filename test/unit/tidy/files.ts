/** Where files are, how long they are, and what must not be published. */

import { readdirSync } from "node:fs"
import { dirname } from "node:path"
import { describe, expect, it } from "vitest"
import {
  files,
  ignored,
  isCode,
  isIn,
  isText,
  linesMatching,
  missingPaths,
  read,
  root,
  rulesFolder,
  sources,
  withoutComments,
} from "./tree.ts"

/** Projects of vitest.config.ts run the tests below these folders, and no others. */
const testFolders = ["unit", "scenarios", "simulation", "worker", "e2e"]

const topLevel = [
  ...["worker", "node-agent", "protocol", "test", "docs"],
  ...["README.md", "ARCHITECTURE.md", "CHANGELOG.md", "LICENSE"],
  ...[
    "package.json",
    "package-lock.json",
    "tsconfig.json",
    "wrangler.toml",
    "biome.json",
    "vitest.config.ts",
  ],
]

const sourceLinesMax = 500

/** A folder with more files than this, not counting those in subfolders, needs to be split. */
const looseFilesMax = 40

/** Trees whose code keeps to `looseFilesMax`. Data, such as the scripts of scenarios, does not count. */
const smallFolders = ["protocol/", "node-agent/", "worker/", "test/"]

/** Longer comments wrap badly beside code. A longer reason belongs to a numbered rule of SPEC.md. */
const commentLineMax = 110

/** Folders that keep to `commentLineMax`. */
const shortComments = ["protocol/", "node-agent/", "worker/", "test/unit/core/", "test/unit/protocol/"]

const unpublishable: readonly { readonly what: string; readonly pattern: RegExp }[] = [
  {
    what: "a package registry",
    pattern:
      /\bregistry\.(npmjs|npmmirror|yarnpkg)\b|"resolved": *"https?:|\b(artifactory|verdaccio|jfrog)\b/i,
  },
  {
    what: "a path of one workplace",
    pattern: /(^|[\s"'`(=:,])\/(work|root|(home|Users)\/\w+)\/|(^|[\s"'`(/])\.\.\/shared\/(\w|-)+\.md/m,
  },
]

interface Lockfile {
  readonly packages: Readonly<
    Record<string, { readonly optionalDependencies?: Readonly<Record<string, string>> }>
  >
}

const leftOver = /\b(TODO|FIXME|XXX)\b/

describe("files", () => {
  it("every file that ARCHITECTURE.md names is there", () => {
    const named = [...read("ARCHITECTURE.md").matchAll(/`([a-z/-]+\.[jt]s)`/g)].map(([, name = ""]) => name)
    const all = files()
    const there = (name: string): boolean => all.some((file) => file === name || file.endsWith(`/${name}`))
    expect(named.filter((name) => !name.startsWith("dist/") && !there(name))).toEqual([])
  })

  it("ARCHITECTURE.md names every folder of the source to depth two, and the top folders of test/", () => {
    // A table row that begins with a path also names the subfolders that it mentions.
    const page = read("ARCHITECTURE.md")
    const named = [...page.matchAll(/^(?:\| \d+ )?\| `([\w/-]+\/)` \|(.*)/gm)].flatMap(
      ([, path = "", row = ""]) => [
        path,
        ...[...row.matchAll(/`([\w-]+\/)`/g)].map(([, name]) => `${path}${name}`),
        // The layers of the core have a table of their own.
        `node-agent/core/${path}`,
      ],
    )
    const expected = files().flatMap((file) =>
      [
        /^(protocol|node-agent|worker|test)\/[^/]+\//,
        /^(protocol|node-agent|worker)\/[^/]+\/[^/]+\//,
      ].flatMap((pattern) => pattern.exec(file)?.[0] ?? []),
    )
    // The kinds of resource are listed in kinds.ts.
    const isKind = (folder: string) => /^node-agent\/resources\/./.test(folder)
    expect([...new Set(expected)].filter((folder) => !named.includes(folder) && !isKind(folder))).toEqual([])
  })

  it(`no folder has more than ${looseFilesMax} loose files`, () => {
    const byFolder = Map.groupBy(
      files().filter((file) => isCode(file) && isIn(file, smallFolders)),
      (file) => dirname(file),
    )
    const crowded = [...byFolder].filter(([, loose]) => loose.length > looseFilesMax)
    expect(crowded.map(([folder, loose]) => `${folder} has ${loose.length}`)).toEqual([])
  })

  it("every test file is run by a project", () => {
    const tests = files().filter((file) => /\.(test|spec)\.[cm]?[jt]sx?$/.test(file))
    const isRun = (file: string): boolean =>
      file.endsWith(".test.ts") && testFolders.some((folder) => file.startsWith(`test/${folder}/`))
    expect(tests.filter((file) => !isRun(file))).toEqual([])
  })

  it("no mark of unfinished work is left behind", () => {
    const texts = files().filter((file) => isText(file) && !file.startsWith(rulesFolder))
    expect(
      texts.flatMap((file) => linesMatching(read(file), leftOver).map((line) => `${file}:${line}`)),
    ).toEqual([])
  })

  it(`no source file is longer than ${sourceLinesMax} lines`, () => {
    const lengthOf = (file: string): number => read(file).trimEnd().split("\n").length
    expect(sources().filter((file) => lengthOf(file) > sourceLinesMax)).toEqual([])
  })

  it(`no comment line is longer than ${commentLineMax} characters, in folders that keep to this`, () => {
    const isTooLong = (line: string): boolean =>
      line.length > commentLineMax && withoutComments(line) !== line
    const wrong = files()
      .filter((file) => isCode(file) && isIn(file, shortComments))
      .flatMap((file) =>
        read(file)
          .split("\n")
          .flatMap((line, index) => (isTooLong(line) ? [`${file}:${index + 1}`] : [])),
      )
    expect(wrong).toEqual([])
  })

  it("no file names a package registry or a path of one workplace", () => {
    const wrong = unpublishable.flatMap(({ what, pattern }) =>
      files()
        .filter((file) => isText(file) && !file.startsWith(rulesFolder))
        .flatMap((file) => linesMatching(read(file), pattern).map((line) => `${file}:${line} names ${what}`)),
    )
    expect(wrong).toEqual([])
  })

  it("the lockfile has an entry for every platform's packages, without which `npm ci` refuses it", () => {
    // A registry that is missing some platform's package makes `npm install` leave its entry out. Put it back by hand.
    const lockfile = JSON.parse(read("package-lock.json")) as Lockfile
    const missing = Object.entries(lockfile.packages).flatMap(([path, { optionalDependencies }]) =>
      Object.keys(optionalDependencies ?? {}).filter(
        (name) =>
          !(
            `node_modules/${name}` in lockfile.packages || `${path}/node_modules/${name}` in lockfile.packages
          ),
      ),
    )
    expect(missing).toEqual([])
  })

  it("the top level holds only what belongs there", () => {
    const names = readdirSync(root).filter((name) => !name.startsWith(".") && !ignored.has(name))
    expect(names.filter((name) => !topLevel.includes(name))).toEqual([])
  })

  it("no rule names a file that does not exist", () => {
    expect(missingPaths([...shortComments, ...smallFolders])).toEqual([])
  })
})
