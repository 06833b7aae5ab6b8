/**
 * A mock of the part of Cloudflare's API that deploys a Worker. The responses follow Cloudflare's
 * documentation and wrangler's source; none was recorded from Cloudflare. `witness-deploy.test.ts` runs the
 * pinned wrangler against it.
 */
import { randomUUID } from "node:crypto"
import { Hono } from "hono"
import type { Binding, Upload } from "./runtime.ts"

export const accountId = "0123456789abcdef0123456789abcdef"
export const apiToken = "mock-token-mock-token-mock-token-mock-to"

export interface Metadata {
  readonly main_module: string
  readonly compatibility_date: string
  readonly compatibility_flags: readonly string[]
  readonly bindings: readonly Binding[]
  readonly keep_bindings?: readonly string[]
  readonly migrations?: { old_tag?: string; new_tag: string; steps: { new_sqlite_classes?: string[] }[] }
  readonly assets?: { readonly jwt: string }
  readonly observability?: unknown
}

export interface Asset {
  readonly type: string
  readonly content: Buffer
}

export interface MockWorker extends Upload {
  bindings: readonly Binding[]
  migrationTag: string | undefined
  readonly classes: readonly string[]
  /** Of the last upload. */
  readonly metadata: Metadata
  readonly assets: ReadonlyMap<string, Asset | undefined>
  isOnWorkersDev: boolean
  domains: readonly string[]
  crons: unknown
}

type Manifest = Readonly<Record<string, { readonly hash: string; readonly size: number }>>

export function refusal(code: number, message: string, status = 400): Response {
  return Response.json(
    { success: false, result: null, errors: [{ code, message }], messages: [] },
    { status },
  )
}

function success(result: unknown, status = 200): Response {
  return Response.json({ success: true, result, errors: [], messages: [] }, { status })
}

const noWorker = (): Response => refusal(10007, "This Worker does not exist on your account.", 404)

export class MockAccount {
  /** Those that the token lists. Only `accountId` can be used. */
  accounts = [{ id: accountId, name: "Example" }]
  subdomain: string | undefined = "example"
  readonly workers = new Map<string, MockWorker>()
  readonly api = new Hono().basePath("/client/v4")
  /** The uploaded assets, by their hashes. */
  readonly files = new Map<string, Asset>()
  /** By their tokens. */
  readonly #sessions = new Map<string, Manifest>()
  readonly #completed = new Map<string, Manifest>()
  readonly #changed: (name: string) => Promise<void>

  /** `changed` is called when a Worker has new code or bindings. */
  constructor(changed: (name: string) => Promise<void>) {
    this.#changed = changed
    const workers = `/accounts/${accountId}/workers`
    this.api.post(`${workers}/assets/upload`, ({ req }) => this.#uploadAssets(req.raw))
    this.api.use(async ({ req }, next) =>
      req.header("authorization") === `Bearer ${apiToken}`
        ? next()
        : refusal(10000, "Authentication error", 403),
    )
    this.api.get("/accounts", ({ req }) => {
      const [page, size] = [Number(req.query("page") ?? 1), Number(req.query("per_page") ?? 20)]
      return success(this.accounts.slice((page - 1) * size, page * size))
    })
    this.api.route(workers, this.#workersApi())
    this.api.notFound(() => refusal(7003, "No route for the URI", 404))
  }

  #workersApi(): Hono {
    const api = new Hono()
    api.get("/subdomain", () =>
      this.subdomain ? success({ subdomain: this.subdomain }) : refusal(10007, "No subdomain.", 404),
    )
    api.put("/subdomain", async ({ req }) => {
      this.subdomain = (await req.json<{ subdomain: string }>()).subdomain
      return success({ subdomain: this.subdomain })
    })
    api.get("/scripts", () =>
      success([...this.workers].map(([id, { migrationTag }]) => ({ id, migration_tag: migrationTag }))),
    )
    api.post("/scripts/:name/assets-upload-session", async ({ req }) => {
      const { manifest } = await req.json<{ manifest: Manifest }>()
      const hashes = Object.values(manifest).map(({ hash }) => hash)
      if (!hashes.every((hash) => /^[0-9a-f]{32}$/.test(hash))) return refusal(10304, "Invalid manifest.")
      const buckets = hashes.filter((hash) => !this.files.has(hash)).map((hash) => [hash])
      return success({ jwt: issue(buckets.length > 0 ? this.#sessions : this.#completed, manifest), buckets })
    })
    api.put("/scripts/:name", async ({ req }) => this.#upload(req.param("name"), await req.formData()))
    const on = (
      method: string,
      path: string,
      handle: (worker: MockWorker, body: never, parameters: Record<string, string>) => unknown,
    ) =>
      api.on(method, path, async ({ req }) => {
        const parameters: Record<string, string> = req.param()
        const worker = this.workers.get(parameters.name ?? "")
        const body = JSON.parse((await req.text()) || "null") as never
        return worker === undefined ? noWorker() : success(await handle(worker, body, parameters))
      })
    on("GET", "/services/:name", ({ migrationTag }) => ({
      default_environment: { script: { migration_tag: migrationTag, last_deployed_from: "wrangler" } },
    }))
    on("GET", "/scripts/:name/settings", ({ bindings, metadata }) => ({
      bindings: bindings.map((each) => (each.type === "secret_text" ? { ...each, text: undefined } : each)),
      observability: metadata.observability,
      logpush: false,
      tail_consumers: null,
    }))
    on("GET", "/scripts/:name/secrets", ({ bindings }) =>
      bindings.filter(({ type }) => type === "secret_text").map(({ name, type }) => ({ name, type })),
    )
    on("GET", "/scripts/:name/deployments", () => ({ deployments: [] }))
    on("GET", "/workers/:name", ({ isOnWorkersDev: enabled }, _, { name }) => ({
      subdomain: { enabled, previews_enabled: false, url: `https://${name}.${this.subdomain}.workers.dev` },
    }))
    on("GET", "/scripts/:name/subdomain", (worker) => ({
      enabled: worker.isOnWorkersDev,
      previews_enabled: false,
    }))
    on("POST", "/scripts/:name/subdomain", (worker, { enabled }: { enabled: boolean }) => {
      worker.isOnWorkersDev = enabled
      return { enabled, previews_enabled: false }
    })
    on("PUT", "/scripts/:name/schedules", (worker, schedules) => {
      worker.crons = schedules
      return { schedules }
    })
    on(
      "PUT",
      "/scripts/:name/domains/records",
      (worker, { origins }: { origins: { hostname: string }[] }) => {
        worker.domains = [...new Set([...worker.domains, ...origins.map(({ hostname }) => hostname)])]
        return origins
      },
    )
    on("DELETE", "/scripts/:name/secrets/:secret", async (worker, _, { name = "", secret }) => {
      worker.bindings = worker.bindings.filter((each) => each.name !== secret)
      await this.#changed(name)
      return null
    })
    return api
  }

  async #uploadAssets(request: Request): Promise<Response> {
    const manifest = this.#sessions.get(request.headers.get("authorization")?.slice("Bearer ".length) ?? "")
    if (manifest === undefined) return refusal(10000, "Authentication error", 401)
    for (const [hash, file] of await request.formData()) {
      if (typeof file === "string") return refusal(10304, "Expected a file.")
      const content = Buffer.from(await file.text(), "base64")
      if (!Object.values(manifest).some((each) => each.hash === hash && each.size === content.length))
        return refusal(10304, "The file is not in the manifest.")
      this.files.set(hash, { type: file.type, content })
    }
    const isComplete = Object.values(manifest).every(({ hash }) => this.files.has(hash))
    return isComplete ? success({ jwt: issue(this.#completed, manifest) }, 201) : success({}, 202)
  }

  async #upload(name: string, form: FormData): Promise<Response> {
    if (this.subdomain === undefined) return refusal(10063, "You need a workers.dev subdomain.", 403)
    const metadata: Metadata = JSON.parse(String(form.get("metadata")))
    const { migrations, keep_bindings: kept = [] } = metadata
    const old = this.workers.get(name)
    const main = form.get(metadata.main_module)
    if (!(main instanceof File) || main.type !== "application/javascript+module")
      return refusal(10021, "No such module.")
    if (migrations !== undefined && migrations.old_tag !== old?.migrationTag)
      return refusal(10079, "Migration tag precondition failed.", 412)
    const created = migrations?.steps.flatMap((step) => step.new_sqlite_classes ?? []) ?? []
    const classes = [...(old?.classes ?? []), ...created]
    if (metadata.bindings.some(({ class_name }) => class_name !== undefined && !classes.includes(class_name)))
      return refusal(10061, "Cannot create a binding for a class that no migration has created.")
    const names = metadata.bindings.map((each) => each.name)
    if (new Set(names).size < names.length) return refusal(10053, "Binding name already in use.")
    const manifest = metadata.assets === undefined ? {} : this.#completed.get(metadata.assets.jwt)
    if (manifest === undefined) return refusal(10304, "Invalid completion token.")
    const inherited = old?.bindings.filter((each) => kept.includes(each.type) && !names.includes(each.name))
    this.workers.set(name, {
      isOnWorkersDev: false,
      domains: [],
      crons: [],
      ...old,
      code: await main.text(),
      compatibilityDate: metadata.compatibility_date,
      compatibilityFlags: metadata.compatibility_flags,
      bindings: [...metadata.bindings, ...(inherited ?? [])],
      migrationTag: migrations?.new_tag ?? old?.migrationTag,
      classes,
      metadata,
      assets: new Map(Object.entries(manifest).map(([path, { hash }]) => [path, this.files.get(hash)])),
    })
    await this.#changed(name)
    return success({ id: name, deployment_id: randomUUID().replaceAll("-", ""), startup_time_ms: 1 })
  }
}

/** An unsigned JWT, because wrangler reads its claims. */
function issue(tokens: Map<string, Manifest>, manifest: Manifest): string {
  const claims = { jti: randomUUID(), exp: Math.floor(Date.now() / 1_000) + 3_600 }
  const token = `e30.${Buffer.from(JSON.stringify(claims)).toString("base64url")}.mock`
  tokens.set(token, manifest)
  return token
}
