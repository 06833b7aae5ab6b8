/**
 * Runs the witness on this machine, using the installed workerd and the same bundle that is deployed to
 * Cloudflare.
 *
 * The witness is only as available as this machine. It should run at a third location, because a witness
 * inside a site fails together with that site.
 *
 * workerd does not lock its state directory, and two instances on one directory would act as two witnesses.
 * The caller takes a lock to prevent that.
 *
 * workerd has no cron triggers, so this process calls the Worker's `scheduled` handler through a second
 * socket. Without that, a cluster whose alarm was lost would not notice silent sites.
 */

import { randomUUID } from "node:crypto"
import { copyFileSync, existsSync, mkdirSync } from "node:fs"
import { dirname, join } from "node:path"
import { attempt, err, ok, type Result } from "../../../protocol/result.ts"
import { lockFileName, takeLock } from "../files/lock.ts"
import { replaceFileNow } from "../files/replace.ts"
import { trustedAuthorities } from "../http/system-authorities.ts"
import { renewRestoreMark } from "./own/restore-mark.ts"
import { spaceWarning } from "./own/space.ts"
import { cronInterval, type KeyPair, type Supervision, supervise } from "./supervisor.ts"
import { findWorkerd } from "./workerd.ts"

export interface EmbeddedWitness {
  /** Address and port, for example `127.0.0.1:8787`. */
  readonly listen: string
  readonly stateDirectory: string
  /** Secrets and settings under the names that the Worker reads. */
  readonly bindings: Readonly<Record<string, string>>
  /** Without it, the witness serves plain HTTP. */
  readonly tls?: KeyPair | undefined
}

export const objectsFolder = "objects"

/**
 * As in wrangler.toml. workerd derives the key of the object's storage from the first two, so state
 * directories can be moved.
 */
export const workerName = "quorumbeat-witness"
export const objectClass = "ClusterWitness"
export const compatibilityDate = "2026-10-01"
export const compatibilityFlags = ["global_fetch_strictly_public"]

/** Creates the directory, and returns the descriptor of its lock. */
export function lockStateDirectory(directory: string): Result<number, string> {
  const reason = attempt(() => mkdirSync(directory, { recursive: true, mode: 0o700 }))
  if (reason !== undefined) return err(`${directory}: cannot be created: ${reason}`)
  const lock = takeLock(join(directory, lockFileName), 0)
  if (lock.kind === "failed") return err(`${directory}: ${lock.reason}`)
  if (lock.kind === "held")
    return err(`${directory}: another witness (pid ${lock.holder}) uses this directory; stop it first`)
  return ok(lock.descriptor)
}

/** Runs until workerd exits and returns its exit status. An error says why it did not start, or crashed. */
export async function runEmbeddedWitness(
  witness: EmbeddedWitness,
  supervision: Supervision,
): Promise<Result<number, string>> {
  const workerd = findWorkerd()
  const bundle = findBundle()
  if (workerd === undefined) return err("workerd is not installed; install the package quorumbeat-witness")
  if (bundle === undefined) return err("witness.js is not next to this program; run `npm run build`")
  const { warn } = supervision
  const inState = (name: string): string => join(witness.stateDirectory, name)
  const unwritable = (reason: string): string => `${witness.stateDirectory}: cannot be written: ${reason}`
  const cronSocket = `${workerName}-${randomUUID()}`
  let { bindings } = witness
  const unprepared = attempt(() => {
    mkdirSync(inState(objectsFolder), { recursive: true, mode: 0o700 })
    copyFileSync(bundle, inState("witness.js"))
    const { restore, isNew } = renewRestoreMark(inState(objectsFolder))
    if (isNew) warn(restoreWarning)
    if (restore !== undefined) bindings = { ...bindings, RESTORE_ID: restore }
  })
  if (unprepared !== undefined) return err(unwritable(unprepared))
  const configure = (tls: KeyPair | undefined): string | undefined => {
    const text = workerdConfiguration(
      { ...witness, bindings, tls },
      join(dirname(bundle), "dashboard"),
      cronSocket,
    )
    const options = { mode: 0o600, survives: "nothing" } as const
    const reason = attempt(() => {
      // For alert receivers. workerd itself finds the system's CAs only in the paths that Debian uses.
      replaceFileNow(inState("authorities.pem"), trustedAuthorities().join("\n"), options)
      replaceFileNow(inState("workerd.capnp"), text, options)
    })
    return reason && unwritable(reason)
  }
  const ended = await supervise(
    {
      command: [workerd, "serve", "--control-fd=4", inState("workerd.capnp")],
      environment: { SSL_CERT_FILE: inState("authorities.pem") },
      tls: witness.tls,
      configure,
      cron: () => {
        const shortage = spaceWarning(witness.stateDirectory)
        if (shortage !== undefined) warn(shortage)
        return runCron(cronSocket, warn)
      },
    },
    supervision,
  )
  const reason = attempt(() => renewRestoreMark(inState(objectsFolder)))
  if (reason !== undefined) warn(unwritable(reason))
  return ended
}

const restoreWarning =
  "the data was restored or copied, so a cluster gets no vote until all its nodes have confirmed it; " +
  "see `quorumbeat explain restored`"

function runCron(socket: string, warn: Supervision["warn"]): void {
  const fail = (reason: string): void => warn(`the check for lost alarms failed: ${reason}`)
  const options = { socketPath: `\0${socket}`, agent: false, signal: AbortSignal.timeout(cronInterval) }
  process
    .getBuiltinModule("node:http")
    .get(options, (response) => {
      response.resume()
      if (response.statusCode !== 204) fail(`status ${response.statusCode}`)
    })
    .on("error", (cause) => fail(cause.message))
}

/** Adds an entry point for the cron socket to the Worker. */
const mainModule = `import witness from "witness.js";
export * from "witness.js";
export default witness;
export const cron = {
  async fetch(_request, environment, context) {
    await witness.scheduled({ cron: "embedded" }, environment, context);
    return new Response(null, { status: 204 });
  },
};`

/** `pages` is the directory with the dashboard's files, and `cronSocket` the name of an abstract socket. */
export function workerdConfiguration(
  { listen, bindings, stateDirectory, tls }: EmbeddedWitness,
  pages: string,
  cronSocket: string,
): string {
  const keyPair = tls && `(privateKey = ${quote(tls.privateKey)}, certificateChain = ${quote(tls.chain)})`
  const protocol = keyPair === undefined ? "http = ()" : `https = (tlsOptions = (keypair = ${keyPair}))`
  const settings = Object.entries(bindings).map(
    ([name, text]) => `    (name = ${quote(name)}, text = ${quote(text)}),`,
  )
  // workerd checks the addresses that a receiver's name resolves to. The Worker can only check the name.
  const reach = bindings.ALLOW_PRIVATE_RECEIVERS === "1" ? '"private", "public"' : '"public"'
  // A full garbage collection holds up all votes. With little heap growth, each has fewer objects to free.
  return `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [
    (name = "witness", worker = .witness),
    (name = "disk", disk = (path = ${quote(join(stateDirectory, objectsFolder))}, writable = true)),
    (name = "pages", disk = (path = ${quote(pages)})),
    (name = "out", network = (allow = [${reach}], tlsOptions = (trustBrowserCas = true))),
  ],
  v8Flags = ["--heap-growing-percent=20"],
  sockets = [
    (name = "cron", address = ${quote(`unix-abstract:${cronSocket}`)}, http = (),
      service = (name = "witness", entrypoint = "cron")),
    (name = "http", address = ${quote(listen)}, ${protocol}, service = "witness"),
  ],
);
const witness :Workerd.Worker = (
  modules = [
    (name = "main.js", esModule = ${quote(mainModule)}),
    (name = "witness.js", esModule = embed "witness.js"),
  ],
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

/**
 * The bundle is next to the installed program, or in the build's directory when the agent runs from source.
 */
export function findBundle(): string | undefined {
  const places = [join(import.meta.dirname, "witness.js"), join(import.meta.dirname, "../../dist/witness.js")]
  return places.find((path) => existsSync(path))
}
