/**
 * Runs the mock of Cloudflare on a test's machine: `serve.ts CERTIFICATE KEY FOLDER ADDRESS [HOSTS]`. Each
 * Worker gets a line with ADDRESS in the file HOSTS, or in that machine's /etc/hosts. The variables for
 * `witness deploy` are written to FOLDER/environment once the mock is ready.
 */
import "../runner/keep-compiled.ts"
import { appendFileSync, mkdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { replaceFileNow } from "../../../node-agent/host/files/replace.ts"
import { MockCloudflare } from "./cloudflare.ts"

const [certificate = "", key = "", folder = "", address = "", hosts = "/etc/hosts"] = process.argv.slice(2)
mkdirSync(folder)
const cloudflare = new MockCloudflare(folder, () => ({
  cert: readFileSync(certificate, "utf8"),
  key: readFileSync(key, "utf8"),
}))
cloudflare.outgoing = { reachable: [`${address}/32`], authorities: [readFileSync(certificate, "utf8")] }
cloudflare.intercept = (call, proceed) => {
  const name = /^POST A\/scripts\/(.*)\/subdomain$/.exec(call)?.[1]
  if (name !== undefined)
    appendFileSync(hosts, `${address} ${name}.${cloudflare.account.subdomain}.workers.dev\n`)
  return proceed()
}
await cloudflare.start()
await cloudflare.listenOnHttps()
const variables = Object.entries(cloudflare.environment).filter(([name]) => name.startsWith("CLOUDFLARE_"))
const lines = variables.map(([name, value]) => `export ${name}=${value}\n`)
replaceFileNow(join(folder, "environment"), lines.join(""), { mode: 0o600, survives: "nothing" })
