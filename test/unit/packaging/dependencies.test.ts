import { expect, it } from "vitest"
import packageJson from "../../../package.json" with { type: "json" }
import lockfile from "../../../package-lock.json" with { type: "json" }

const packages: readonly (readonly [string, object])[] = Object.entries(lockfile.packages)

it("every install script is approved, because npm warns about the others", () => {
  const withScripts = packages.filter(([, each]) => "hasInstallScript" in each && !("os" in each))
  expect(withScripts.map(([path]) => path.replace("node_modules/", ""))).toEqual(
    Object.keys(packageJson.allowScripts),
  )
})

it("no dependency is deprecated, because npm warns about that", () => {
  expect(packages.filter(([, each]) => "deprecated" in each).map(([path]) => path)).toEqual([])
})
