/** The mock of Cloudflare as a program for a machine of its own: `cloudflare.ts FOLDER PROFILE`. */
import "../runner/keep-compiled.ts"
import { writeFileSync } from "node:fs"
import { MockCloudflare } from "../cloudflare/cloudflare.ts"
import { Authority } from "../equipment/certificates.ts"

const [folder = "", profile = ""] = process.argv.slice(2)
const authority = new Authority(folder)
const cloudflare = new MockCloudflare(folder, (host) => authority.issue(host))
await cloudflare.start()
await cloudflare.listenOnHttps()
const environment = { ...cloudflare.environment, NODE_EXTRA_CA_CERTS: authority.file }
const lines = Object.entries(environment).map(([name, value]) => `export ${name}='${value}'\n`)
writeFileSync(profile, lines.join(""))
