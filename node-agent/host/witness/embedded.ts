/**
 * Runs the witness on this machine, using the installed workerd and the same bundle that is deployed to
 * Cloudflare.
 *
 * The witness is only as available as this machine. It should run at a third location, because a witness
 * inside a site fails together with that site.
 *
 * workerd does not lock its state directory, and two instances on one directory would act as two witnesses.
 * This file takes a lock to prevent that.
 */
import { spawn } from "node:child_process"
import { copyFileSync, existsSync, mkdirSync, writeFileSync } from "node:fs"
import { createRequire } from "node:module"
import { dirname, join } from "node:path"
import { err, ok, type Result } from "../../../protocol/result.ts"
import { lockFileName, takeLock } from "../files/lock.ts"

export interface EmbeddedWitness {
  /** Address and port, for example `127.0.0.1:8787`. */
  readonly listen: string
  readonly stateDirectory: string
  /** Secrets and settings under the names that the Worker reads. */
  readonly bindings: Readonly<Record<string, string>>
}

/**
 * As in wrangler.toml. workerd derives the key of the object's storage from the first two, so state
 * directories can be moved.
 */
export const workerName = "quorumbeat-witness"
export const objectClass = "ClusterWitness"
export const compatibilityDate = "2026-10-01"
export const compatibilityFlags = ["global_fetch_strictly_public"]

/** Runs until workerd exits and returns its exit status. An error says why it did not start. */
export async function runEmbeddedWitness(witness: EmbeddedWitness): Promise<Result<number, string>> {
  const workerd = findWorkerd()
  const bundle = findBundle()
  if (workerd === undefined)
    return err(
      "workerd is not installed. The node packages do not include it: run the witness from the npm package or a clone",
    )
  if (bundle === undefined) return err("witness.js is not next to this program; run `npm run build`")
  mkdirSync(join(witness.stateDirectory, "objects"), { recursive: true, mode: 0o700 })
  const lock = takeLock(join(witness.stateDirectory, lockFileName), 0)
  if (lock.kind === "failed") return err(`${witness.stateDirectory}: ${lock.reason}`)
  if (lock.kind === "held")
    return err(
      `${witness.stateDirectory}: another witness (pid ${lock.holder}) uses this directory; stop it first`,
    )
  copyFileSync(bundle, join(witness.stateDirectory, "witness.js"))
  const configuration = join(witness.stateDirectory, "workerd.capnp")
  const pages = join(dirname(bundle), "dashboard")
  writeFileSync(configuration, workerdConfiguration(witness, pages), { mode: 0o600 })
  return new Promise((resolve) => {
    const child = spawn(workerd, ["serve", configuration], {
      stdio: ["ignore", "inherit", "inherit", lock.descriptor],
    })
    for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => child.kill(signal))
    child.on("error", (cause) => resolve(err(`workerd cannot be run: ${cause.message}`)))
    child.on("exit", (status, signal) => resolve(ok(signal === null ? (status ?? 1) : 0)))
  })
}

/** `pages` is the directory with the dashboard's files. */
export function workerdConfiguration(
  { listen, bindings, stateDirectory }: EmbeddedWitness,
  pages: string,
): string {
  const settings = Object.entries(bindings).map(
    ([name, text]) => `    (name = ${quote(name)}, text = ${quote(text)}),`,
  )
  // workerd checks the addresses that a receiver's name resolves to. The Worker can only check the name.
  const reach = bindings.ALLOW_PRIVATE_RECEIVERS === "1" ? '"private", "public"' : '"public"'
  return `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [
    (name = "witness", worker = .witness),
    (name = "disk", disk = (path = ${quote(join(stateDirectory, "objects"))}, writable = true)),
    (name = "pages", disk = (path = ${quote(pages)})),
    (name = "out", network = (allow = [${reach}], tlsOptions = (trustBrowserCas = true))),
  ],
  sockets = [(name = "http", address = ${quote(listen)}, http = (), service = "witness")],
);
const witness :Workerd.Worker = (
  modules = [(name = "witness.js", esModule = embed "witness.js")],
  compatibilityDate = ${quote(compatibilityDate)},
  compatibilityFlags = [${compatibilityFlags.map(quote).join(", ")}],
  globalOutbound = "out",
  durableObjectNamespaces = [
    (className = ${quote(objectClass)}, uniqueKey = ${quote(`${workerName}-${objectClass}`)}, enableSql = true),
  ],
  durableObjectStorage = (localDisk = "disk"),
  bindings = [
    (name = "CLUSTER", durableObjectNamespace = ${quote(objectClass)}),
    (name = "ASSETS", service = "pages"),
${settings.join("\n")}
  ],
);
`
}

/** Text strings of Cap'n Proto use the same escapes as JSON. */
function quote(text: string): string {
  return JSON.stringify(text)
}

function findWorkerd(): string | undefined {
  try {
    const workerd: { readonly default?: string } = createRequire(import.meta.url)("workerd")
    return workerd.default
  } catch {
    // The package, or its binary for this platform, is not installed.
    return undefined
  }
}

/**
 * The bundle is next to the installed program, or in the build's directory when the agent runs from source.
 */
function findBundle(): string | undefined {
  const places = [join(import.meta.dirname, "witness.js"), join(import.meta.dirname, "../../dist/witness.js")]
  return places.find((path) => existsSync(path))
}
