/** The import calls a setting kept only if a test compares that kind of setting with the real Pacemaker. */
import { readdirSync, readFileSync } from "node:fs"
import { expect, it } from "vitest"
import { keptKinds } from "../../../../node-agent/cli/import/pacemaker/kept.ts"
import { importPacemaker } from "../../../support/migration/cib.ts"
import { loggedCib, nginxConfiguration } from "../../../support/migration/compared-cibs.ts"
import { placementCases, placementCib } from "../../../support/migration/placement-cases.ts"

const cases = Object.entries(placementCases)

it("each kind of setting that can be kept is kept in a comparison with the same outcome", () => {
  const alike = placementCib(cases.filter(([, { changed }]) => changed === undefined))
  const imports = [alike, loggedCib, `<cib>${nginxConfiguration}</cib>`].map((cib) => importPacemaker(cib))
  expect(imports.flatMap(({ ledger }) => ledger.filter(({ verdict }) => verdict === "refused"))).toEqual([])
  expect(keptKinds.filter((kind) => !imports.some(({ kept }) => kept.has(kind)))).toEqual([])
})

it("no reader calls a setting kept without naming its kind", () => {
  const folder = "node-agent/cli/import/pacemaker"
  const files = readdirSync(folder).filter((file) =>
    readFileSync(`${folder}/${file}`, "utf8").includes('"kept"'),
  )
  expect(files).toEqual(["kept.ts", "ledger.ts"])
})

it.each(cases.filter(([, { changed }]) => changed))("the difference of %s is listed", (name, layout) => {
  const { ledger } = importPacemaker(placementCib([[name, layout]]))
  expect(ledger.find(({ reason }) => layout.changed?.reason.test(reason))?.verdict).toBe("changed")
})
