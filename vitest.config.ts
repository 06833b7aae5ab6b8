import { availableParallelism } from "node:os"
import { resolve } from "node:path"
import { cloudflareTest } from "@cloudflare/vitest-plugin"
import { defineConfig } from "vitest/config"
import { ForksPoolWorker, type PoolRunnerInitializer, type VitestPluginContext } from "vitest/node"
import { isLongRun } from "./test/support/long-run.ts"
import { isOnPath, mayCreateNamespaces } from "./test/support/needs.ts"
import { MixedOrder } from "./test/support/runner/mixed-order.ts"
import { ownMachine, patientMachine } from "./test/support/runner/own-machine.ts"
import { PlainLineReporter } from "./test/support/runner/plain-line-reporter.ts"
import { leftOutBy, linesAbout, selectionOf } from "./test/support/runner/selection.ts"
import { shared } from "./test/support/runner/shared-pool.ts"

// Secrets of the Worker under test. Production sets the same names with `wrangler secret put`.
const workerSecretsForTests: Record<string, string> = {}

/** Answers every request of the Worker under test that a test did not replace, so that none leaves this machine. */
const noNetwork = () => new Response("tests of the Worker reach no network", { status: 503 })

const selection = selectionOf(process.argv.slice(2), process.env)
const isShort = selection.part === "short"
const exclude = [...leftOutBy(selection)]

if (isShort) {
  // Vitest would keep a token in the user's home, and Wrangler its logs.
  process.env.XDG_DATA_HOME = resolve("node_modules/.cache")
  process.env.WRANGLER_LOG_PATH = resolve("node_modules/.cache/wrangler-logs")
}

/** The short run must also pass where iproute2 is missing. */
const hasOwnMachines = mayCreateNamespaces() && (!isShort || isOnPath("ip"))
/** Many tests wait, and most of all the end-to-end tests. */
const maxWorkers = isShort ? Math.min(2 * availableParallelism(), 6) : 6
/** Node imports the files natively: Vitest's module runner takes longer than many tests, and slows the simulator by a third. */
const native = {
  experimental: { viteModuleRunner: false, nodeLoader: false },
  runner: "test/support/runner/native-runner.ts",
  // The default of one second is too short for a process that yields to all others.
  expect: { poll: { timeout: 20_000 } },
}
const forks: PoolRunnerInitializer = {
  name: "plain",
  createPoolWorker: (options) => new ForksPoolWorker(options),
}
const computing = {
  ...native,
  maxWorkers,
  pool: shared(hasOwnMachines ? patientMachine : forks),
  runner: "test/support/runner/shared-runner.ts",
}

/** Real agents that share this machine's network: one file at a time, after all other tests. */
const alone = { pool: "forks", maxWorkers: 1, sequence: { groupOrder: 1 } }
/** The short run has one such file, which needs nothing and builds the program itself. */
const withAgents = isShort
  ? alone
  : {
      globalSetup: ["test/support/runner/run-folder.ts", "test/support/runner/prepare-e2e.ts"],
      runner: "test/support/runner/needs-runner.ts",
      ...(hasOwnMachines ? { pool: ownMachine, maxWorkers } : alone),
    }

/** Worker runtimes also run one file at a time. */
const sharedRuntimes = {
  name: "shared-runtimes",
  configureVitest({ project: { config } }: VitestPluginContext) {
    if (config.poolRunner !== undefined) config.poolRunner = shared(config.poolRunner)
  },
}

export default defineConfig({
  test: {
    reporters: ["default", new PlainLineReporter(isShort ? linesAbout(exclude) : [])],
    globalSetup: "test/support/runner/run-folder.ts",
    sequence: { sequencer: MixedOrder },
    projects: [
      {
        test: {
          name: "unit",
          include: ["test/unit/**/*.test.ts"],
          exclude,
          // Exhaustive tests take seconds on an idle machine.
          testTimeout: 60_000,
          // Some build the program first.
          hookTimeout: 60_000,
          ...computing,
        },
      },
      {
        test: {
          name: "simulation",
          include: ["test/{simulation,scenarios}/**/*.test.ts"],
          exclude,
          // Minutes of virtual time, on a machine that may be busy. A long run has up to fifteen times the seeds.
          testTimeout: isLongRun ? 3_600_000 : 300_000,
          execArgv: [
            // No core is idle, so V8's background threads take their time from other tests.
            "--single-threaded-gc",
            "--min-semi-space-size=32",
            "--invocation-count-for-turbofan=30000",
          ],
          ...computing,
        },
      },
      {
        plugins: [
          cloudflareTest({
            wrangler: { configPath: "./wrangler.toml" },
            miniflare: { bindings: workerSecretsForTests, outboundService: noNetwork },
          }),
          sharedRuntimes,
        ],
        test: {
          name: "worker",
          isolate: false,
          setupFiles: "test/worker/leave-nothing.ts",
          include: ["test/worker/**/*.test.ts"],
          exclude,
          // On a busy machine, the first request of a test waits for the runtime.
          testTimeout: 60_000,
          maxWorkers,
        },
      },
      {
        test: {
          name: "e2e",
          include: ["test/e2e/**/*.test.ts"],
          exclude,
          testTimeout: 120_000,
          hookTimeout: 120_000,
          // The clusters of `incidents.long.test.ts` mostly wait.
          maxConcurrency: isLongRun ? 7 : 5,
          ...native,
          ...withAgents,
        },
      },
    ],
  },
})
