/** Compares what the witness of a released version answered with what it answers on the same storage. */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { expect } from "vitest"
import type { Sample } from "./sample.ts"

/** Asks the witness what it was asked when the sample was made. */
export async function expectStoredAnswers(sample: Sample, cluster: string): Promise<void> {
  const text = readFileSync(join(sample.directory, "api.json"), "utf8")
  const stored: Readonly<Record<string, StoredAnswer>> = JSON.parse(text)
  expect(Object.keys(stored)).toContain(`GET /v1/clusters/${cluster}`)
  for (const [request, answer] of Object.entries(stored)) {
    // Newer events stand before the stored ones.
    const { status, body } = await sample.get(request.replace("GET ", "").replace("?limit=5", "?limit=500"))
    expect(status, request).toBe(200)
    // The overview has the incidents that have not ended.
    const isOverview = /^GET \/v1\/clusters\/[^/]+$/.test(request)
    const incidents = answer.incidents?.filter((incident) => !(isOverview && isPassing(incident)))
    expect(lost({ ...answer, ...(incidents && { incidents }) }, JSON.parse(body)), request).toEqual([])
  }
}

interface StoredAnswer {
  readonly incidents?: readonly { readonly kind: string }[]
}

/** Human-readable text, and fields that depend on the day or on the work of the witness since its start. */
const changing = new Set([
  ...["title", "text", "now", "history", "quota"],
  ...["last_heard_at_ms", "flapping"],
])
/**
 * Incidents of these kinds end some time after they began. The sample of 0.2.0 also has a `service-down` that
 * is open although its service runs, which the witness corrects.
 */
const passing = new Set(["takeover", "delivery-failed", "mandate-moved", "service-unable", "service-down"])

/** Is it an incident that has since resolved automatically? */
function isPassing({ kind }: { readonly kind: string }): boolean {
  return passing.has(kind)
}

type Fields = Readonly<Record<string, unknown>>

/** Describes what is missing or different in `found` compared with `stored`. Extra fields and entries are allowed. */
function lost(stored: unknown, found: unknown, place = "answer"): readonly string[] {
  if (Array.isArray(stored)) {
    const entries: readonly unknown[] = Array.isArray(found) ? found : []
    return stored.flatMap((entry, index) => {
      const name = idOf(entry)
      const same = name === undefined ? entries[index] : entries.find((each) => idOf(each) === name)
      return lost(entry, same, `${place}[${name ?? index}]`)
    })
  }
  if (!isFields(stored)) {
    return stored === found ? [] : [`${place}: ${JSON.stringify(stored)}, now ${JSON.stringify(found)}`]
  }
  if (!isFields(found)) return [`${place} is missing`]
  return Object.entries(stored).flatMap(([name, value]) => {
    const mayDiffer = changing.has(name) || (name === "state" && mayEnd(stored))
    // These may hold secrets, so the API returns them empty (SPEC W27.4).
    const isWithheld = place === "answer.configuration" && ["document", "simulated"].includes(name)
    return mayDiffer ? [] : lost(isWithheld ? "" : value, found[name], `${place}.${name}`)
  })
}

/** Sites and nodes fall silent when no agent runs, and a pending incident opens when its time has come. */
function mayEnd({ kind, site, node, id, state }: Fields): boolean {
  if (state === "pending") return true
  return passing.has(String(kind)) || (id === undefined && (site !== undefined || node !== undefined))
}

function idOf(entry: unknown): string | undefined {
  const { id, name } = isFields(entry) ? entry : {}
  const own = id ?? name
  return typeof own === "string" ? own : undefined
}

function isFields(value: unknown): value is Fields {
  return typeof value === "object" && value !== null && !Array.isArray(value)
}

/** Each field as `.path type`. The entries of a list share the path `list[]`. */
export function fieldsOf(value: unknown, path = ""): readonly string[] {
  if (Array.isArray(value)) return value.flatMap((entry) => fieldsOf(entry, `${path}[]`))
  if (typeof value !== "object" || value === null)
    return [`${path} ${value === null ? "null" : typeof value}`]
  return Object.entries(value).flatMap(([name, each]) => fieldsOf(each, `${path}.${name}`))
}
