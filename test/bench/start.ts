/** Runs the benchmarks in namespaces of their own if it may, so that no process or network is left behind. */
import { mayCreateNamespaces } from "../support/needs.ts"
import { runOnOwnMachine } from "../support/runner/own-machine.ts"

if (mayCreateNamespaces())
  process.exit(runOnOwnMachine([`${import.meta.dirname}/main.ts`, ...process.argv.slice(2)]))
await import("./main.ts")
