/**
 * Uploads the Worker and connects it to its address and its cron trigger. The requests are those that
 * wrangler makes for wrangler.toml, and a test compares the two.
 */
import { createHash } from "node:crypto"
import { readdirSync, readFileSync } from "node:fs"
import { dirname, extname, join } from "node:path"
import * as v from "valibot"
import { reasonOf } from "../../../../protocol/result.ts"
import { failure } from "../../../host/output.ts"
import {
  compatibilityDate,
  compatibilityFlags,
  findBundle,
  objectClass,
} from "../../../host/witness/embedded.ts"
import type { Binding, Worker } from "./account.ts"
import { type Cloudflare, json, multipart, Refusal } from "./cloudflare.ts"

export const migrationTag = "v1"
const crons = ["* * * * *"]
const observability = { enabled: true, head_sampling_rate: 0.01 }

const assetTypes: Readonly<Record<string, string>> = {
  ".js": "text/javascript; charset=utf-8",
  ".css": "text/css; charset=utf-8",
  ".svg": "image/svg+xml",
}

interface Asset {
  readonly path: string
  readonly hash: string
  readonly size: number
  readonly base64: string
}

export interface Code {
  readonly script: string
  readonly assets: readonly Asset[]
}

export function readCode(): Code {
  try {
    const bundle = findBundle()
    if (bundle === undefined) throw new Error("witness.js is missing")
    const folder = join(dirname(bundle), "dashboard/assets")
    const assets = readdirSync(folder).map((name): Asset => {
      const content = readFileSync(join(folder, name))
      const base64 = content.toString("base64")
      const hash = createHash("sha256").update(base64).update(extname(name).slice(1)).digest("hex")
      return { path: `/assets/${name}`, hash: hash.slice(0, 32), size: content.length, base64 }
    })
    return { script: readFileSync(bundle, "utf8"), assets }
  } catch (cause) {
    const advice = "reinstall Quorumbeat, or run `npm run build` in a clone"
    throw failure(`cannot read the Worker: ${reasonOf(cause)}; ${advice}`)
  }
}

/** One Worker, which need not exist yet. */
export class Script {
  readonly #api: Cloudflare
  readonly #workers: string
  readonly #path: string

  constructor(api: Cloudflare, account: string, name: string) {
    this.#api = api
    this.#workers = `/accounts/${account}/workers`
    this.#path = `${this.#workers}/scripts/${name}`
  }

  /**
   * Deploys code, variables and secrets in one step. `bindings` are all variables, and the secrets to set.
   * Other secrets, and bindings of other types, are kept.
   */
  async upload(code: Code, bindings: readonly Binding[], existing: Worker | undefined): Promise<void> {
    const { bindings: present = [], ...settings } = existing?.settings ?? {}
    const objects = present.filter(({ type }) => type === "durable_object_namespace")
    const sent = ["plain_text", "json", "durable_object_namespace"]
    const kept = present.map(({ type }) => type).filter((type) => !sent.includes(type))
    const metadata = {
      main_module: "witness.js",
      compatibility_date: compatibilityDate,
      compatibility_flags: compatibilityFlags,
      bindings: [
        { type: "durable_object_namespace", name: "CLUSTER", class_name: objectClass },
        ...objects.filter(({ name }) => name !== "CLUSTER"),
        ...bindings,
      ],
      keep_bindings: [...new Set(["secret_text", "secret_key", ...kept])],
      ...(existing === undefined && {
        migrations: { new_tag: migrationTag, steps: [{ new_sqlite_classes: [objectClass] }] },
      }),
      assets: { jwt: await this.#uploadAssets(code.assets), config: {} },
      observability,
      ...Object.fromEntries(Object.entries(settings).filter(([, value]) => value !== null)),
    }
    const body = multipart([
      { name: "metadata", isFile: false, ...json(metadata) },
      { name: "witness.js", isFile: true, type: "application/javascript+module", text: code.script },
    ])
    const path = `${this.#path}?excludeScript=true`
    await this.#api.call({ purpose: "upload the Worker", method: "PUT", path, body, isUnsafeToRepeat: true })
  }

  async isOnWorkersDev(): Promise<boolean> {
    const call = { purpose: "read the Worker's address", path: `${this.#path}/subdomain` }
    return (await this.#api.call(call, v.object({ enabled: v.boolean() }))).enabled
  }

  async enableWorkersDev(): Promise<void> {
    const body = json({ enabled: true, previews_enabled: false })
    const headers = { "cloudflare-workers-script-api-date": "2025-08-01" }
    const purpose = "enable the workers.dev address"
    await this.#api.call({ purpose, method: "POST", path: `${this.#path}/subdomain`, body, headers })
  }

  /** Never takes the name away from another Worker or from a DNS record. */
  async attachDomain(hostname: string): Promise<void> {
    const body = json({
      override_scope: false,
      override_existing_origin: false,
      override_existing_dns_record: false,
      origins: [{ hostname }],
    })
    const advice =
      "the name must be unused and in a zone of this account, and the token needs the permission Workers " +
      "Routes Edit for that zone"
    const path = `${this.#path}/domains/records`
    await this.#api.call({ purpose: `attach ${hostname}`, method: "PUT", path, body, advice })
  }

  async schedule(): Promise<void> {
    const body = json(crons.map((cron) => ({ cron })))
    const advice = "a free account has five cron triggers; if they are in use, remove one and run this again"
    const path = `${this.#path}/schedules`
    await this.#api.call({ purpose: "set the cron trigger", method: "PUT", path, body, advice })
  }

  async deleteSecret(name: string): Promise<void> {
    const path = `${this.#path}/secrets/${name}`
    await this.#api.call({ purpose: `delete ${name}`, method: "DELETE", path, isUnsafeToRepeat: true })
  }

  /** Returns the token that attaches the files to an upload of the Worker. */
  async #uploadAssets(assets: readonly Asset[]): Promise<string> {
    const purpose = "upload the dashboard"
    const manifest = Object.fromEntries(assets.map(({ path, hash, size }) => [path, { hash, size }]))
    const session = await this.#api.call(
      { purpose, method: "POST", path: `${this.#path}/assets-upload-session`, body: json({ manifest }) },
      v.object({ jwt: v.string(), buckets: v.nullish(v.array(v.array(v.string())), []) }),
    )
    let completion = session.buckets.length === 0 ? session.jwt : undefined
    for (const bucket of session.buckets) {
      const parts = assets
        .filter(({ hash }) => bucket.includes(hash))
        .map(({ path, hash, base64 }) => {
          const type = assetTypes[extname(path)] ?? "application/octet-stream"
          return { name: hash, isFile: true, type, text: base64 }
        })
      const path = `${this.#workers}/assets/upload?base64=true`
      const headers = { authorization: `Bearer ${session.jwt}` }
      const answer = await this.#api.call(
        { purpose, method: "POST", path, body: multipart(parts), headers },
        v.nullish(v.object({ jwt: v.nullish(v.string()) })),
      )
      completion = answer?.jwt || completion
    }
    if (completion !== undefined) return completion
    throw new Refusal(`cannot ${purpose}: Cloudflare did not confirm the files; run this command again`)
  }
}
