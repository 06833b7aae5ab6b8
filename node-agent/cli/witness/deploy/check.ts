/** `quorumbeat witness deploy check`: checks a running witness, and prints a report. */
import packageJson from "../../../../package.json" with { type: "json" }
import { wallNow } from "../../../host/kernel/clock.ts"
import { exitStatus, usageFailure } from "../../../host/output.ts"
import { checkWitness, overallResult, throwAwayName } from "../../../host/witness/check/check.ts"
import { action } from "../../command-line/description.ts"
import { uninterrupted } from "../../interruption.ts"
import { accessOptions, findOperator } from "../client.ts"

const statuses = { pass: exitStatus.done, fail: exitStatus.failed, unknown: 3 } as const

export const checkAction = action({
  summary: "check the votes, alarm, storage and paging of a witness with a throw-away cluster",
  about: `Registers a throw-away cluster, checks the witness's votes, alarm, storage and paging with it, and deletes it. Takes
half a minute, and needs the operator credential. The report has neither secrets nor the witness's address.`,
  json: "document",
  options: {
    webhook: { value: "URL", about: "send the test alert here; without it, paging is not checked" },
    ...accessOptions,
    timeout: {
      value: "SECONDS",
      range: [1, 3600],
      default: "90",
      about: "how long to wait for a late alarm or page",
    },
  },
  examples: ["witness deploy check --webhook https://ntfy.example.com/test"],
  exitStatus: "0 every step passed; 1 one failed; 2 usage error; 3 none failed, but not all were checked.",
  run({ values, show }) {
    const { webhook, timeout } = values
    if (webhook !== undefined && !URL.canParse(webhook))
      throw usageFailure("--webhook: expected a URL, for example https://ntfy.example.com/test")
    const cluster = throwAwayName()
    const api = { ...findOperator(values), cluster }
    return uninterrupted(async (signal) => {
      process.stderr.write(`checking with the throw-away cluster ${cluster}\n`)
      const steps = await checkWitness(api, { webhook, timeout: timeout * 1_000, signal })
      const { version } = packageJson
      const at = new Date(wallNow()).toISOString()
      const result = overallResult(steps)
      show({ version, at, cluster, result, steps }, () => [
        `Witness check by Quorumbeat ${version} (Node ${process.versions.node}, ${process.arch}) at ${at}`,
        ...steps.map((step) => `${step.result.padEnd(9)}${step.id.padEnd(11)}${step.found}`),
        `Result: ${result}`,
      ])
      signal.throwIfAborted()
      return statuses[result]
    })
  },
})
