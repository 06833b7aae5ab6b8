/** The keys of a `[[check]]` table (SPEC CK). */
import { millis } from "../units.ts"
import { bounds } from "./bounds.ts"
import { list, optional, required, withDefault, withDerivedDefault, withOmittedDefault } from "./schema.ts"
import { sorted } from "./services.ts"
import {
  commandLine,
  directoryPath,
  filePath,
  integer,
  milliseconds,
  pattern,
  plainName,
  seconds,
  timeLimit,
  truth,
} from "./values.ts"

const live = { since: 4, liveSince: 4 } as const
const watching = { since: 6, liveSince: 6 } as const
export const defaultFullPercent = 90
const checkEvery = millis(2_000)
/** Each run starts a process, so a shorter interval is probably a mistake in the unit. */
const betweenRuns = milliseconds(100, bounds.resourceTimeout)

const otherChecks = sorted(list("names of checks", { min: 1, max: bounds.checks }, () => plainName))

/** SPEC CK. */
export const checkKeys = {
  name: required("name", plainName, "Unique name of the check.").with({ since: 4 }),
  run: optional(
    "run",
    commandLine,
    "Program to run, without a shell. Exit status 0 passes. A check has one of `run`, `disk`, `file`, `any_of` and `stopped_by`.",
  ).with({
    ...live,
    isSecret: true,
  }),
  disk: optional("disk", directoryPath, "Directory whose file system must not be full.").with(watching),
  fullPercent: withOmittedDefault(
    "full_percent",
    integer(1, 100),
    defaultFullPercent,
    "With `disk`: the check fails when this much of the space or of the inodes is used.",
  ).with(watching),
  file: optional("file", filePath, "File or directory that a job modifies each time it succeeds.").with(
    watching,
  ),
  maxAge: optional(
    "max_age_s",
    seconds(1, 400 * 86_400),
    "With `file`: the check fails when it has not been modified for this long.",
  ).with(watching),
  hasStandIn: withOmittedDefault(
    "keepalived",
    truth,
    false,
    "With `run`: the program sees [a stand-in for keepalived](import.md#checks-that-stop-keepalived). Stopping that fails the check at once.",
  ).with(watching),
  stoppedBy: optional(
    "stopped_by",
    otherChecks,
    "Checks with `keepalived = true`. This check fails when one of them stops its stand-in, until that one succeeds again.",
  ).with(watching),
  anyOf: optional(
    "any_of",
    otherChecks,
    "Checks of which at least one must pass. They run only if they have `watch`, or a service names them.",
  ).with(watching),
  isWatched: withOmittedDefault(
    "watch",
    truth,
    false,
    "Run the check [on its own](../tutorial/watch.md), even if no service names it.",
  ).with(watching),
  nodes: optional(
    "nodes",
    sorted(list("names of nodes", { min: 1, max: bounds.nodes }, () => plainName)),
    "With `watch`: nodes that run the check, besides those of the services that name it.",
    "all",
  ).with(watching),
  sendsOutput: withOmittedDefault(
    "send_output",
    truth,
    false,
    "Send the last line of output to the witness, which puts it into its pages. Otherwise the witness gets only the exit status.",
  ).with(watching),
  interval: withDefault("interval_ms", betweenRuns, checkEvery, "Interval between runs.").with(live),
  timeout: withDerivedDefault(
    "timeout_ms",
    timeLimit,
    {
      text: "`interval_ms`",
      from: ({ interval_ms }) => (typeof interval_ms === "number" ? millis(interval_ms) : checkEvery),
    },
    "Time after which a run is killed and has failed.",
  ).with(live),
  fall: withDefault(
    "fall",
    integer(1, bounds.failures),
    3,
    "Consecutive failed runs after which a passing check fails.",
  ).with(live),
  rise: withDefault(
    "rise",
    integer(1, bounds.failures),
    2,
    "Consecutive successful runs after which a failing check passes.",
  ).with(live),
  user: optional(
    "user",
    pattern(/^[A-Za-z_][A-Za-z0-9._-]{0,31}$/, "the name of a user, for example nobody"),
    "User that runs the program.",
    "the agent's",
  ).with(live),
}
