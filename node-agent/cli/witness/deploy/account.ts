/** Finds the Cloudflare account, its workers.dev subdomain, and the witnesses among its Workers. */
import { randomBytes } from "node:crypto"
import * as v from "valibot"
import { print, usageFailure } from "../../../host/output.ts"
import { objectClass } from "../../../host/witness/embedded.ts"
import { type Cloudflare, json } from "./cloudflare.ts"

const accountsPerPage = 50

/** `known` are the accounts that this computer has deployed to. */
export async function findAccount(api: Cloudflare, known: readonly string[]): Promise<string> {
  const accounts: { readonly id: string; readonly name: string }[] = []
  const advice = "name the account with --account ID"
  for (let page = 1; accounts.length === (page - 1) * accountsPerPage; page++) {
    const path = `/accounts?page=${page}&per_page=${accountsPerPage}`
    const schema = v.array(v.object({ id: v.string(), name: v.string() }))
    accounts.push(...(await api.call({ purpose: "list the accounts", path, advice }, schema)))
  }
  const used = accounts.filter(({ id }) => known.includes(id))
  const [account, ...others] = used.length > 0 ? used : accounts
  if (account === undefined) throw usageFailure(`the token lists no account; ${advice}`)
  if (others.length === 0) return account.id
  const list = accounts.map(({ id, name }) => `${id} (${name})`).join(", ")
  throw usageFailure(`the token has several accounts: ${list}; ${advice}`)
}

/** Registers a subdomain if the account has none, because Cloudflare accepts no Worker without one. */
export async function ensureSubdomain(api: Cloudflare, account: string): Promise<string> {
  const path = `/accounts/${account}/workers/subdomain`
  const schema = v.object({ subdomain: v.string() })
  const found = await api.find({ purpose: "read the workers.dev subdomain", path }, schema)
  if (found !== undefined) return found.subdomain
  const subdomain = `qb-${randomBytes(6).toString("hex")}`
  const purpose = "register a workers.dev subdomain"
  await api.call({ purpose, method: "PUT", path, body: json({ subdomain }) })
  print(`registered ${subdomain}.workers.dev for the account`)
  return subdomain
}

const settingsSchema = v.object({
  /** Secrets are listed without their values. */
  bindings: v.nullish(v.array(v.looseObject({ type: v.string(), name: v.string() })), []),
  observability: v.nullish(v.unknown()),
  logpush: v.nullish(v.boolean()),
  tail_consumers: v.nullish(v.unknown()),
  limits: v.nullish(v.unknown()),
})

export type Binding = v.InferOutput<typeof settingsSchema>["bindings"][number]

export interface Worker {
  readonly name: string
  /** The last migration of Durable Object classes that was applied. */
  readonly migrationTag: string | undefined
  readonly settings: v.InferOutput<typeof settingsSchema>
}

/** The Worker with this name or, without a name, each Worker that could be a witness. */
export async function findWorkers(
  api: Cloudflare,
  account: string,
  name: string | undefined,
): Promise<readonly Worker[]> {
  const path = `/accounts/${account}/workers/scripts`
  const schema = v.array(v.object({ id: v.string(), migration_tag: v.nullish(v.string()) }))
  const scripts = await api.call({ purpose: "list the Workers", path }, schema)
  const workers: Worker[] = []
  for (const { id, migration_tag: tag } of scripts) {
    if (name === undefined ? !tag && !id.startsWith("quorumbeat") : id !== name) continue
    const call = { purpose: `read the settings of ${id}`, path: `${path}/${id}/settings` }
    workers.push({ name: id, migrationTag: tag || undefined, settings: await api.call(call, settingsSchema) })
  }
  return workers
}

/** A Worker that only calls another Worker's objects is not a witness. */
export function isWitness({ name, settings }: Worker): boolean {
  return settings.bindings.some(
    (binding) =>
      binding.name === "CLUSTER" &&
      binding.class_name === objectClass &&
      (binding.script_name ?? name) === name,
  )
}

export function bindingOf(worker: Worker | undefined, name: string): Binding | undefined {
  return worker?.settings.bindings.find((binding) => binding.name === name)
}

/** The value of a variable. A secret has none. */
export function variableOf(worker: Worker | undefined, name: string): string | undefined {
  const text = bindingOf(worker, name)?.text
  return typeof text === "string" ? text : undefined
}
