/** A new optional key is one description. These tests add descriptions to a copy of the source. */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import { kinds } from "../../../../node-agent/resources/kinds.ts"
import type * as Change from "../../../../protocol/configuration/change/change.ts"
import type * as Texts from "../../../../protocol/configuration/change/texts.ts"
import { isTable } from "../../../../protocol/configuration/errors.ts"
import { fileOf } from "../../../../protocol/configuration/keys.ts"
import { describeTables } from "../../../../protocol/configuration/lookup.ts"
import type * as Read from "../../../../protocol/configuration/read.ts"
import { readToml } from "../../../../protocol/configuration/toml/toml.ts"
import type * as WhatIf from "../../../../worker/portable/dashboard/what-if.ts"
import {
  accepted,
  digest,
  errorsOf,
  oneSite,
  type Plain,
  parse,
  service,
  withValue,
  witness,
} from "../../../support/config-builder.ts"
import { importPatched } from "../../../support/patched.ts"
import { patch } from "../../../support/removed-rules.ts"

const added = `
  colour: optional("colour", plainName, "").with({ since: 5 }),
  label: optional("label", plainName, "").with({ since: 5, liveSince: 6, inClones: true }),
  token: optional("token", plainName, "").with({ since: 5, liveSince: 5, isSecret: true, inClones: false }),
  weight: withOmittedDefault("weight", integer(1, 9), 3, "").with({ since: 5 }),
`
const addTo = (file: string, start: string) => patch(`protocol/configuration/${file}`, start, start + added)
const patches = [
  ...["cluster", "clock", "witness", "site", "node", "ticket", "fence"].map((table) =>
    addTo("keys.ts", `export const ${table}Keys = {`),
  ),
  ...["service", "resource"].map((table) =>
    addTo("services.ts", `export const ${table}Keys = (kinds: Kinds) => ({`),
  ),
]
const load = (file: string) => importPatched(`protocol/configuration/${file}`, patches)
const { parseConfig } = (await load("read.ts")) as typeof Read
const { configChange } = (await load("change/change.ts")) as typeof Change
const { changeLines, fileDifferences } = (await load("change/texts.ts")) as typeof Texts
const { whatIfOf } = (await importPatched("worker/portable/dashboard/what-if.ts", patches)) as typeof WhatIf

const plain: Plain = {
  ...oneSite(),
  witness,
  clock: {},
  ticket: [{ name: "main", sites: ["north"] }],
  service: [service("db"), service("proxy", { clone: true })],
  fence: [{ name: "pdu", agent: "fence_apc", nodes: ["n1"] }],
}
const read = (file: Plain) => parseConfig(file, kinds, digest)
const before = accepted(read(plain))

type Path = readonly (string | number)[]

function setting(path: Path, value: unknown) {
  const file = withValue(plain, path, value)
  const after = accepted(read({ ...file, version: 2 }))
  const change = configChange(before, after, kinds)
  return {
    ...change,
    isInChecksum: accepted(read(file)).checksum !== before.checksum,
    newestKey: after.newestKey,
    lines: changeLines(before, after, change),
    inFile: fileDifferences(after, before, kinds),
  }
}

const fixed: readonly [string, Path][] = [
  ["cluster", []],
  ["clock", ["clock"]],
  ["witness", ["witness"]],
  ["site north", ["site", 0]],
  ["node n1", ["node", 0]],
  ["ticket main", ["ticket", 0]],
]
const restarted: readonly [string, Path][] = [
  ["service db", ["service", 0]],
  ["service db", ["service", 0, "resource", 0]],
  ["clone proxy", ["service", 1, "resource", 0]],
  ["fence device pdu", ["fence", 0]],
]

describe("a new optional key", () => {
  it("[C10] leaves the checksum of a file without it as it was", () => {
    expect(before.checksum).toBe(accepted(parse(plain)).checksum)
    expect(before.newestKey).toEqual({ name: "clone", since: 3 })
  })

  it.each([...fixed, ...restarted])("of %s (%j) is read, compared and shown", (subject, path) => {
    expect(setting([...path, "colour"], "red")).toMatchObject({
      isInChecksum: true,
      newestKey: { name: "colour", since: 5 },
      inFile: [`${subject}: colour red in the file, not set in the cluster`],
    })
    expect(setting([...path, "weight"], 4).inFile).toEqual([
      `${subject}: weight 4 in the file, 3 in the cluster`,
    ])
    expect(setting([...path, "weight"], 3)).toMatchObject({
      isInChecksum: false,
      differences: [],
      newestKey: { name: "weight", since: 5 },
    })
  })

  it.each(fixed)("[LC2] of %s is refused in a live change, unless it has liveSince", (_, path) => {
    expect(setting([...path, "colour"], "red").refusals).toEqual([
      expect.stringContaining("colour cannot change while agents run"),
    ])
    expect(setting([...path, "label"], "red")).toMatchObject({ refusals: [], neededVersion: 6 })
  })

  it.each(restarted)("[LC8] restarts %s (%j)", (subject, path) => {
    expect(setting([...path, "colour"], "red")).toMatchObject({
      refusals: [],
      lines: [`~ ${subject}`],
      replacedServices: subject === "service db" ? ["db"] : [],
    })
  })

  it("[LC8] with liveSince leaves its service running, also in a resource", () => {
    expect(setting(["service", 0, "label"], "red")).toMatchObject({
      replacedServices: [],
      lines: ["~ service db: label none -> red"],
    })
    expect(setting(["service", 0, "resource", 0, "label"], "red")).toMatchObject({
      replacedServices: [],
      reloadedServices: ["db"],
    })
  })

  it.each([...fixed, ...restarted.slice(0, 2)])("of %s (%j) is never shown if it is secret", (_, path) => {
    const { lines, inFile, refusals, differences } = setting([...path, "token"], "hunter2")
    expect(inFile).toEqual([expect.stringContaining("token differs")])
    expect(JSON.stringify([lines, inFile, refusals, differences])).not.toContain("hunter2")
  })

  it.each([...fixed, ...restarted.slice(0, 2)])(
    "of %s (%j) is not sent to the browser if it is secret",
    (_, path) => {
      const config = accepted(read(withValue(plain, [...path, "token"], "hunter2")))
      expect(JSON.stringify(whatIfOf(config))).not.toContain("hunter2")
    },
  )

  it("[C19] of a service is refused in a clone, unless it has inClones", () => {
    const errors = (...path: Path) => errorsOf(read(withValue(plain, ["service", 1, ...path], "red")))
    expect(errors("colour")).toMatchObject([{ message: expect.stringContaining("[C19]") }])
    expect(errors("resource", 0, "token")).toMatchObject([{ message: expect.stringContaining("[C19]") }])
    expect(setting(["service", 1, "label"], "red").inFile).toEqual([
      "clone proxy: label red in the file, not set in the cluster",
    ])
  })
})

it("[LC2] a field that no key describes is a difference, is refused and is not shown", () => {
  const after = { ...before, version: 2, checksum: "other", password: "hunter2" }
  expect(configChange(before, after, kinds).refusals).toEqual([
    "cluster plant-7: password cannot change while agents run; stop all agents to change it [LC2]",
  ])
  expect(fileDifferences(after, before, kinds)).toEqual(["cluster: password differs"])
})

/** Each key of the sample files of a release, as `table.key` and as `table.kind.key`. */
function keysOfRelease(release: string): readonly string[] {
  const keysOf = (found: unknown, table: string): readonly string[] => {
    if (Array.isArray(found)) return found.flatMap((each) => keysOf(each, table))
    if (!isTable(found)) return []
    return Object.entries(found).flatMap(([name, value]) => [
      `${table}.${name}`,
      `${table}.${found.kind}.${name}`,
      ...keysOf(value, table === "" ? name : `${table}.${name}`),
    ])
  }
  return ["every-key.toml", "every-key-no-witness.toml"].flatMap((name) => {
    const file = join(import.meta.dirname, "../../../fixtures", release, "configurations", name)
    return keysOf(accepted(readToml(readFileSync(file, "utf8"))).plain, "")
  })
}

it.each([
  ["0.1.0", 2],
  ["0.2.0", 3],
])("[LC8] the keys that %s does not have, and no others, have a since above %i", (release, version) => {
  const known = keysOfRelease(release)
  const wrong = describeTables({ heading: "", groups: fileOf(kinds).groups }).flatMap(
    ({ heading, kind, since: ofKind = 2, keys }) =>
      Object.values(keys).flatMap(({ name, since = ofKind }) => {
        const path = [heading.replaceAll(/[[\]]/g, ""), ...(kind === undefined ? [] : [kind]), name].join(".")
        return known.includes(path) === since <= version ? [] : [path]
      }),
  )
  const advice = "give a new key or kind the protocol version of the next release as its `since`"
  expect(wrong, advice).toEqual([])
})
