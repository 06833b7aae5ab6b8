/** The options of `npm run demo`. */
import { parseArgs } from "node:util"
import { type Break, breaks } from "./breaks.ts"

export interface DemoOptions {
  readonly broken: Break | undefined
  readonly stay: boolean
  readonly keep: boolean
  readonly dashboard: boolean
  readonly loopback: boolean
  /** Of the web server. 0: a free one. */
  readonly port: number
  readonly basePort: number | undefined
}

export const usage = `Usage: npm run demo -- [options]

Runs two sites of two nodes and a witness on this machine. Cuts the WAN, kills nodes and a whole site, and checks
that at most one node runs the service at any time. Exits with status 0 only if every step passed.

  --dashboard       instead, keep a cluster running and print a link: break it yourself in the browser
  --port=PORT       with --dashboard: the port of that link (default: a free one)
  --loopback        with --dashboard: no network namespaces and no virtual IPs, even as root
  --break=RULE      remove one safety rule from the build; the demo must then fail:
${breaks.map(({ name, explanation }) => `                      ${name}\n                        ${explanation}`).join("\n")}
  --stay            leave everything running afterwards, and print how to inspect it
  --keep            keep the directory with logs, traces and keys (always kept after a failure)
  --base-port=PORT  first of 20 ports to use (default: a free block)`

/** Returns an error message if the options are invalid. */
export function readOptions(parameters: readonly string[]): DemoOptions | string {
  try {
    const { values } = parseArgs({
      args: [...parameters],
      options: {
        break: { type: "string" },
        stay: { type: "boolean", default: false },
        keep: { type: "boolean", default: false },
        dashboard: { type: "boolean", default: false },
        loopback: { type: "boolean", default: false },
        port: { type: "string" },
        "base-port": { type: "string" },
        help: { type: "boolean", short: "h", default: false },
      },
    })
    if (values.help) return usage
    const broken = breaks.find((each) => each.name === values.break)
    if (values.break !== undefined && broken === undefined) {
      return `--break=${values.break}: expected ${breaks.map((each) => each.name).join(", ")}`
    }
    const { stay, keep, dashboard, loopback } = values
    if (!dashboard && (loopback || values.port !== undefined)) return "--port and --loopback need --dashboard"
    const basePort = readPort("base-port", values["base-port"])
    return { broken, stay, keep, dashboard, loopback, basePort, port: readPort("port", values.port) ?? 0 }
  } catch (cause) {
    return cause instanceof Error ? cause.message : String(cause)
  }
}

function readPort(option: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  const port = Number(text)
  if (Number.isInteger(port) && port >= 1024 && port <= 65_500) return port
  throw new Error(`--${option}=${text}: expected a number from 1024 to 65500`)
}
