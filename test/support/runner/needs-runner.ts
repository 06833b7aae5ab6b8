/**
 * Runs the end-to-end test files whose requirements this machine meets (`needs.ts`). Any other file is not loaded. One test
 * stands in for it and names what is missing.
 */
import { basename } from "node:path"
import { it } from "vitest"
import { saveWhatIsLeft, useMemory } from "../cluster/memory.ts"
import { mayCreateNamespaces, missingFor, treatmentOf } from "../needs.ts"
import NativeRunner from "./native-runner.ts"

// biome-ignore lint/style/noDefaultExport: Vitest takes the runner from there.
export default class NeedsRunner extends NativeRunner {
  override importFile(path: string): unknown {
    const missing = missingFor(basename(path).replace(/(\.long)?\.test\.ts$/, ""))
    const needs = `needs ${missing.join(", ")}`
    switch (treatmentOf(missing, process.env.CI === "true")) {
      case "run":
        if (mayCreateNamespaces()) useMemory()
        return super.importFile(path)
      case "skip":
        return it.skip(needs)
      case "fail":
        return it(needs, () => {
          throw new Error(`this machine lacks ${missing.join(", ")}`)
        })
    }
  }

  override onAfterRunFiles(): void {
    saveWhatIsLeft()
    super.onAfterRunFiles()
  }
}
