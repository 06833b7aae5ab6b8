/** Reads the API token, which is never stored, printed or taken from the command line. */
import { createInterface } from "node:readline/promises"
import { Writable } from "node:stream"
import { meaningfulLines } from "../../../host/files/text.ts"
import { CommandFailure, print, textOutput, usageFailure } from "../../../host/output.ts"
import { readSecretInput } from "../../input.ts"

/** Fills in Cloudflare's form for a new token. */
const tokenLink = `https://dash.cloudflare.com/profile/api-tokens?${new URLSearchParams({
  permissionGroupKeys: JSON.stringify([
    { key: "workers_scripts", type: "edit" },
    { key: "account_settings", type: "read" },
  ]),
  accountId: "*",
  zoneId: "all",
  name: "Quorumbeat",
})}`

export async function readToken(file: string | undefined): Promise<string> {
  if (file !== undefined && file !== "-") return checked(readSecretInput(file), file)
  const variable = process.env.CLOUDFLARE_API_TOKEN?.trim()
  if (file === undefined && variable) return checked(variable, "CLOUDFLARE_API_TOKEN")
  if (file === undefined)
    print(`Create an API token on this page of your Cloudflare account:\n\n  ${tokenLink}\n`)
  return checked(process.stdin.isTTY ? await typed() : await piped(), "standard input")
}

function checked(token: string, source: string): string {
  if (/^[\w.-]{20,}$/.test(token)) return token
  throw usageFailure(
    `${source}: expected an API token, found ${token === "" ? "nothing" : "other text"}; paste only the ` +
      "token, or use --token-file or CLOUDFLARE_API_TOKEN",
  )
}

async function typed(): Promise<string> {
  // The terminal's own echo is off while readline reads, and readline's echo is discarded.
  const output = new Writable({ write: (_chunk, _encoding, done) => done() })
  const terminal = createInterface({ input: process.stdin, output, terminal: true })
  textOutput().write("API token (not shown): ")
  try {
    return (await terminal.question("")).trim()
  } catch (cause) {
    if (!(cause instanceof Error && cause.name === "AbortError")) throw cause
    throw new CommandFailure(130, "interrupted; nothing has changed")
  } finally {
    terminal.close()
    print("")
  }
}

async function piped(): Promise<string> {
  for await (const line of createInterface({ input: process.stdin })) {
    const [token] = meaningfulLines(line)
    if (token === undefined) continue
    process.stdin.destroy()
    return token
  }
  return ""
}
