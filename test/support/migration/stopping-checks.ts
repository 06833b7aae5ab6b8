/** Runs each argument as a check with `keepalived = true`, and prints the first results. Only for a test machine. */
import { HealthChecks } from "../../../node-agent/control/checks/checks.ts"
import { oneSite, parse } from "../config-builder.ts"

const check = process.argv.slice(2).map((script, index) => ({
  name: `c${index}`,
  run: [script],
  keepalived: true,
  watch: true,
  interval_ms: 60_000,
  fall: 1,
}))
const parsed = parse({ ...oneSite(3), check })
const node = parsed.kind === "ok" ? parsed.value.nodes[0] : undefined
if (parsed.kind === "error" || node === undefined) throw new Error(JSON.stringify(parsed))
const results = new Map<string, string>()
const checks = new HealthChecks({
  config: parsed.value,
  node,
  runtimeDirectory: "/run/the agent",
  emit(event) {
    if (event.kind !== "check-ran" || results.set(event.check, event.output).size < check.length) return
    process.stdout.write(JSON.stringify(check.map(({ name }) => results.get(name))))
    void checks.close()
  },
})
