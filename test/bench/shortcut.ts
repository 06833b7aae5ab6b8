/** `npm run bench:failover`, `bench:postgresql` and `bench:ring`: whole comparisons, as arguments for `npm run bench`. */
import { parseArgs } from "node:util"
import { reasonOf } from "../../protocol/result.ts"

interface Shortcut {
  /** The systems or parts that run if none is named. */
  readonly usual: string
  /** Each option with its default. A flag has `false`. */
  readonly defaults: Readonly<Record<string, string | false>>
}

const shortcuts: Readonly<Record<string, Shortcut>> = {
  failover: {
    usual: "industrial energy keepalived-1s keepalived-0.1s keepalived-0.01s pacemaker pacemaker-tuned",
    defaults: { repeats: "20", faults: "kill,link-down,stop" },
  },
  postgresql: {
    usual: "industrial energy patroni patroni-fast pg-auto-failover pg-auto-failover-fast",
    defaults: { repeats: "5", faults: "switchover,power-failure,server-killed", together: false },
  },
  ring: {
    usual: "sizes corosync virtual sites hostile",
    defaults: {
      sizes: "3,8,16,30",
      profiles: "industrial,energy",
      repeats: "10",
      minutes: "10",
      seconds: "10",
      rate: "100000",
      keep: false,
    },
  },
}

type Values = Readonly<Record<string, unknown>>

const wordsOf = (values: Values): readonly string[] =>
  Object.entries(values).flatMap(([name, value]) => {
    if (typeof value === "string") return `--${name}=${value}`
    return value === true ? `--${name}` : []
  })

/** `stress` and `hostile` are sections of their own, and a section refuses the options of others. */
function ringArguments(names: readonly string[], { sizes, minutes, seconds, rate, ...common }: Values) {
  const parts = names.filter((name) => name !== "stress" && name !== "hostile").join()
  return [
    ...(parts === "" ? [] : ["ring", ...wordsOf({ parts, sizes })]),
    ...(names.includes("stress") ? ["stress", ...wordsOf({ sizes, minutes })] : []),
    ...(names.includes("hostile") ? ["hostile", ...wordsOf({ seconds, rate })] : []),
    ...wordsOf(common),
  ]
}

const [section = "", ...args] = process.argv.splice(2)
const { usual = "", defaults = {} } = shortcuts[section] ?? {}
const usage = `Usage: npm run bench:${section} -- [options] [${section === "ring" ? "part" : "system"} ...]

If none is named: ${usual}${section === "ring" ? " (all but stress)" : ""}
Options and defaults: ${Object.entries(defaults)
  .map(([name, value]) => `--${name}${value ? `=${value}` : ""}`)
  .join(" ")}

npm run bench -- --help explains them.
`
if (args.includes("--help") || args.includes("-h")) {
  process.stdout.write(usage)
  process.exit(0)
}
try {
  const types = Object.entries(defaults).map(
    ([name, value]) => [name, { type: value ? "string" : "boolean" }] as const,
  )
  const { values, positionals } = parseArgs({
    args,
    allowPositionals: true,
    options: Object.fromEntries(types),
  })
  const names = positionals.length === 0 ? usual.split(" ") : positionals
  const options = { ...defaults, ...values }
  if (section === "ring") process.argv.push(...ringArguments(names, options))
  else process.argv.push(section, ...wordsOf({ systems: names.join(), ...options }))
} catch (cause) {
  process.stderr.write(`${reasonOf(cause)}\n\n${usage}`)
  process.exit(2)
}
await import("./start.ts")
