/** The options of `witness deploy`, and the variables that result from them. */
import packageJson from "../../../../package.json" with { type: "json" }
import { jurisdictions } from "../../../../protocol/witness/place.ts"
import { usageFailure } from "../../../host/output.ts"
import type { Options, Values } from "../../command-line/description.ts"
import { type Binding, bindingOf, variableOf, type Worker } from "./account.ts"

/** Records the deployed release, so that an older program does not replace it unnoticed. */
const versionVariable = "QUORUMBEAT_VERSION"

const origin = /^https?:\/\/[\w.:[\]-]+$/

/** What each variable accepts, and the words for it. */
const variables: Readonly<Record<string, readonly [accepts: (text: string) => boolean, expected: string]>> = {
  PUBLIC_URL: [
    (text) => text.startsWith("https:") && URL.parse(text)?.origin === text,
    "an address without a path, for example https://witness.example.com",
  ],
  WORKERS_PLAN: [(text) => ["free", "paid"].includes(text), "free or paid"],
  POSTS_PER_SECOND: [(text) => /^[1-9]\d*$/.test(text), "a positive integer"],
  JURISDICTION: [(text) => jurisdictions.some((each) => each === text), `one of ${jurisdictions.join(", ")}`],
  ALLOWED_ORIGINS: [
    (text) => text.split(" ").every((each) => origin.test(each)),
    "origins separated by spaces, for example https://status.example.com",
  ],
  ACCESS_TEAM: [(text) => /^[a-z0-9-]+$/.test(text), "the first label of TEAM.cloudflareaccess.com"],
  ACCESS_AUDIENCE: [(text) => /^\S+$/.test(text), "the application's audience tag"],
  ACCESS_SCOPE: [(text) => ["read", "operate"].includes(text), "read or operate"],
}

export const deployOptions = {
  "token-file": {
    value: "FILE",
    about: "Cloudflare API token; - is standard input (default: CLOUDFLARE_API_TOKEN, or a prompt)",
  },
  account: { value: "ID", about: "Cloudflare account, if the token has several (or CLOUDFLARE_ACCOUNT_ID)" },
  name: { value: "NAME", about: "name of the Worker (default: the account's witness, or a random name)" },
  new: { about: "create another witness although there is or was one" },
  domain: { value: "HOST", about: "serve the witness at this name, which is in a zone of the account" },
  set: {
    value: "NAME=VALUE",
    multiple: true,
    about: `set a variable: ${Object.keys(variables).join(", ")}. Can be repeated`,
  },
  unset: { value: "NAME", multiple: true, about: "remove a variable, or WITNESS_KEY_NEXT. Can be repeated" },
  key: {
    value: "FILE",
    about: "key of a new witness (default: generated), or the next key, to complete a rotation",
  },
  "next-key": { value: "FILE", about: "start a rotation to this key (quorumbeat keygen --witness)" },
  "receiver-key": {
    value: "FILE",
    multiple: true,
    about: "replace the keys for the secrets of alert receivers. Can be repeated, the newest first",
  },
  "credential-file": {
    value: "FILE",
    about: "operator credential, if this computer does not have it (default for a new witness: generated)",
  },
  "replace-credential": { about: "make --credential-file the operator credential, and revoke the old one" },
  force: { about: "allow a downgrade, or the removal of a key that clusters may still need" },
  timeout: { value: "SECONDS", range: [1, 3600], default: "600", about: "how long to wait for the witness" },
} as const satisfies Options

export type DeployValues = Values<typeof deployOptions>

/** Variables to set, or to remove if `undefined`. */
export type Changes = ReadonlyMap<string, string | undefined>

/** Also checks the other options, so that a mistake is reported before the token is asked for. */
export function readChanges(values: DeployValues): Changes {
  const { name, domain, set, unset } = values
  if (name !== undefined && !/^[a-z0-9]([a-z0-9_-]{0,61}[a-z0-9])?$/.test(name))
    throw usageFailure(`--name ${name}: expected up to 63 lower-case letters, digits and inner hyphens`)
  if (domain !== undefined && !/^([a-z0-9-]+\.)+[a-z][a-z0-9-]+$/.test(domain))
    throw usageFailure(`--domain ${domain}: expected a host name in lower case, for example w.example.com`)
  if (values["replace-credential"] && values["credential-file"] === undefined)
    throw usageFailure("--replace-credential needs --credential-file (quorumbeat keygen --credential FILE)")
  const known = `expected one of ${Object.keys(variables).join(", ")}`
  const changes = new Map<string, string | undefined>()
  const change = (variable: string, value: string | undefined): void => {
    if (changes.has(variable)) throw usageFailure(`${variable} is changed twice`)
    changes.set(variable, value)
  }
  if (domain !== undefined) change("PUBLIC_URL", `https://${domain}`)
  for (const assignment of set) {
    const [variable = "", ...rest] = assignment.split("=")
    const rule = Object.hasOwn(variables, variable) ? variables[variable] : undefined
    if (rule === undefined) throw usageFailure(`--set ${variable}: ${known}`)
    const [accepts, expected] = rule
    if (!accepts(rest.join("="))) throw usageFailure(`--set ${assignment}: expected ${expected}`)
    change(variable, rest.join("="))
  }
  for (const variable of unset) {
    if (variable !== "WITNESS_KEY_NEXT" && !Object.hasOwn(variables, variable))
      throw usageFailure(`--unset ${variable}: ${known}, WITNESS_KEY_NEXT`)
    if (variable === "WITNESS_KEY_NEXT" && values["next-key"] !== undefined)
      throw usageFailure("WITNESS_KEY_NEXT is changed twice")
    change(variable, undefined)
  }
  return changes
}

/** All variables after the changes. `url` is the default of PUBLIC_URL. */
export function variablesAfter(
  changes: Changes,
  worker: Worker | undefined,
  url: string,
): readonly Binding[] {
  const after = new Map<string, Binding>()
  const set = (name: string, text: string) => after.set(name, { type: "plain_text", name, text })
  if (!isSecret(worker, "PUBLIC_URL")) set("PUBLIC_URL", url)
  for (const binding of worker?.settings.bindings ?? [])
    if (["plain_text", "json"].includes(binding.type) && !changes.has(binding.name))
      after.set(binding.name, binding)
  for (const [name, text] of changes) {
    if (text === undefined) continue
    if (isSecret(worker, name))
      throw usageFailure(`${name} is stored as a secret; remove it first with --unset ${name}`)
    set(name, text)
  }
  set(versionVariable, packageJson.version)
  return [...after.values()]
}

export function isSecret(worker: Worker | undefined, name: string): boolean {
  return bindingOf(worker, name)?.type.startsWith("secret") ?? false
}

/** The deployed release, if it is newer than this program. Releases before 0.3.0 do not record theirs. */
export function newerRelease(worker: Worker): string | undefined {
  const deployed = variableOf(worker, versionVariable)
  const isNewer = deployed && deployed.localeCompare(packageJson.version, "en", { numeric: true }) > 0
  return isNewer ? deployed : undefined
}
