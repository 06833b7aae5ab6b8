/**
 * Runs test files that Node imports natively, without Vitest's module runner. Vitest would report each import of each
 * module to the main process, and would import test files under a new name each time, so that Node compiles
 * them again. Both take longer than many tests.
 */
import { flushCompileCache, registerHooks } from "node:module"
import { fileURLToPath, pathToFileURL } from "node:url"
import { TestRunner } from "vitest"
import { strippedSource } from "./stripped-sources.ts"

registerHooks({
  resolve: (specifier, context, next) =>
    /^\..*\.ts$/.test(specifier) && context.parentURL !== undefined
      ? { url: new URL(specifier, context.parentURL).href, shortCircuit: true }
      : next(specifier, context),
  load: (url, context, next) => {
    const source = url.endsWith(".ts") ? strippedSource(fileURLToPath(url)) : undefined
    return source === undefined ? next(url, context) : { format: "module", source, shortCircuit: true }
  },
})

// biome-ignore lint/style/noDefaultExport: Vitest takes the runner from there.
export default class NativeRunner extends TestRunner {
  override importFile(path: string): unknown {
    return import(pathToFileURL(path).href)
  }

  /** The process is killed after its last test, and Node would lose what it has compiled for those that come later. */
  override onAfterRunFiles(): void {
    flushCompileCache()
  }
}
