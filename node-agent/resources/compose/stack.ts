/**
 * What the agent needs to know of a resolved Compose file. The tools print it in different degrees of detail,
 * so both the short and the long syntax of the Compose specification are read.
 */
import { basename, resolve } from "node:path"
import * as v from "valibot"

export interface Stack {
  readonly project: string
  readonly services: readonly StackService[]
  readonly volumes: readonly Named[]
  readonly networks: readonly Named[]
  /** The files of its secrets and configs. */
  readonly files: readonly string[]
}

export interface StackService {
  readonly name: string
  readonly image: string | undefined
  /** It has a scale of 0, and so no container. */
  readonly isOptional: boolean
  /** The restart policy of the file. */
  readonly restart: "no" | "on-failure" | "always"
  /** In ms: how long it may take to stop. */
  readonly grace: number
  readonly needs: readonly string[]
  readonly mounts: readonly Mount[]
  readonly ports: readonly PublishedPort[]
  /** All its keys, as resolved. */
  readonly keys: v.InferOutput<typeof serviceSchema>
}

export interface Mount {
  readonly type: string
  /** An absolute path for `bind`, and the key of a volume for `volume`. Empty if it has none. */
  readonly source: string
  readonly target: string
  readonly isWritable: boolean
}

export interface PublishedPort {
  /** Empty for all addresses. */
  readonly address: string
  /** Undefined if the engine chooses one. */
  readonly port: number | undefined
  readonly protocol: string
}

/** A volume or network. */
export interface Named {
  readonly key: string
  /** Its name in the engine. */
  readonly name: string
  readonly isExternal: boolean
  readonly driver: string | undefined
  readonly hasOptions: boolean
}

/** `directory` has the file. Without `project`, the name is the one that the tools would choose. */
export function stackOf(resolved: unknown, directory: string, project?: string): Stack {
  const parsed = v.safeParse(stackSchema, resolved)
  if (!parsed.success)
    throw new Error(
      `the Compose file has an unexpected value at ${v.getDotPath(parsed.issues[0]) ?? "its top"}`,
    )
  const { name, services, volumes, networks, secrets, configs } = parsed.output
  const ownName =
    project ??
    name ??
    basename(directory)
      .toLowerCase()
      .replaceAll(/[^-_a-z0-9]/g, "")
  const named = (all: typeof volumes): readonly Named[] =>
    Object.entries(all ?? {}).map(([key, entry]) => {
      const { external = false, driver, driver_opts } = entry ?? {}
      const given = entry?.name ?? (typeof external === "object" ? external.name : undefined)
      return {
        key,
        name: given ?? (external ? key : `${ownName}_${key}`),
        isExternal: external !== false,
        driver,
        hasOptions: Object.keys(driver_opts ?? {}).length > 0,
      }
    })
  const all = Object.entries(services).map(([name, keys]) => serviceOf(name, keys, directory))
  const mounted = all.flatMap(({ mounts }) => mounts.filter(({ type }) => type === "volume"))
  return {
    project: ownName,
    services: all,
    volumes: named(volumes).filter(({ key }) => mounted.some(({ source }) => source === key)),
    networks: named(networks),
    files: [...Object.values(secrets ?? {}), ...Object.values(configs ?? {})].flatMap((each) =>
      each?.file === undefined ? [] : pathOf(each.file, directory),
    ),
  }
}

/** The services in the order of their stop. Those of one list do not need each other. */
export function stopOrder(services: readonly StackService[]): readonly (readonly StackService[])[] {
  if (services.length === 0) return []
  const needed = services.filter(({ name }) => services.some(({ needs }) => needs.includes(name)))
  if (needed.length === services.length) return [services]
  return [services.filter((service) => !needed.includes(service)), ...stopOrder(needed)]
}

export function pathOf(written: string, directory: string): string {
  return resolve(directory, written.replace(/^~(?=\/|$)/, "/root"))
}

/** In ms. The default of both engines. */
export const defaultGrace = 10_000

function serviceOf(name: string, keys: StackService["keys"], directory: string): StackService {
  const { deploy, depends_on: needs = [] } = keys
  const policy = deploy?.restart_policy ? (deploy.restart_policy.condition ?? "any") : String(keys.restart)
  const tmpfs = [keys.tmpfs ?? []].flat().map((each) => ({ type: "tmpfs", target: each.replace(/:.*/, "") }))
  const lasting = ["always", "unless-stopped", "any"].includes(policy) ? "always" : "no"
  return {
    name,
    image: keys.image,
    isOptional: Number(deploy?.replicas ?? keys.scale) === 0,
    restart: policy.startsWith("on-failure") ? "on-failure" : lasting,
    grace: keys.stop_grace_period === undefined ? defaultGrace : durationOf(String(keys.stop_grace_period)),
    needs: Array.isArray(needs) ? needs : Object.keys(needs),
    mounts: [...(keys.volumes ?? []), ...tmpfs].map((each) => mountOf(each, directory)),
    ports: (keys.ports ?? []).flatMap(portsOf),
    keys,
  }
}

const unitTimes: Readonly<Record<string, number>> = { h: 3_600_000, m: 60_000, s: 1_000, "": 1_000, ms: 1 }

function durationOf(text: string): number {
  const parts = [...text.matchAll(/([\d.]+)([a-z]*)/g)]
  return parts.reduce((sum, [, count, unit = ""]) => sum + Number(count) * (unitTimes[unit] ?? 0), 0)
}

function mountOf(written: string | v.InferOutput<typeof mountSchema>, directory: string): Mount {
  if (typeof written === "string") {
    const [first = "", target, options = ""] = written.split(":")
    if (target === undefined || !target.startsWith("/")) return mountOf({ type: "volume", target: first }, "")
    const type = /^[./~]/.test(first) ? "bind" : "volume"
    return mountOf({ type, source: first, target, read_only: options.split(",").includes("ro") }, directory)
  }
  const { type = "volume", source = "", target, read_only } = written
  return {
    type,
    source: type === "bind" ? pathOf(source, directory) : source,
    target: resolve("/", target),
    isWritable: read_only !== true,
  }
}

function portsOf(written: string | number | v.InferOutput<typeof portSchema>): readonly PublishedPort[] {
  if (typeof written !== "object") {
    const [mapping = "", protocol = "tcp"] = String(written).split("/")
    const parts = mapping.split(":")
    return portsOf({ host_ip: parts.slice(0, -2).join(":"), published: parts.at(-2) ?? "", protocol })
  }
  const { host_ip = "", published = "", protocol = "tcp" } = written
  const address = host_ip.replaceAll(/[[\]]/g, "").replace(/^(0\.0\.0\.0|::)$/, "")
  const [from = 0, to = from] = String(published).split("-").map(Number)
  if (!(from > 0 && to >= from && to < 65_536)) return [{ address, port: undefined, protocol }]
  return Array.from({ length: to - from + 1 }, (_, index) => ({ address, port: from + index, protocol }))
}

const text = v.optional(v.string())
const scalar = v.optional(v.union([v.string(), v.number()]))
const mountSchema = v.object({
  type: text,
  source: text,
  target: v.string(),
  read_only: v.optional(v.unknown()),
})
const portSchema = v.object({ host_ip: text, published: scalar, protocol: text })
const serviceSchema = v.looseObject({
  image: text,
  network_mode: text,
  profiles: v.optional(v.array(v.string())),
  stop_grace_period: scalar,
  depends_on: v.optional(v.union([v.array(v.string()), v.record(v.string(), v.unknown())])),
  deploy: v.nullish(v.object({ replicas: scalar, restart_policy: v.nullish(v.object({ condition: text })) })),
  volumes: v.nullish(v.array(v.union([v.string(), mountSchema]))),
  tmpfs: v.nullish(v.union([v.string(), v.array(v.string())])),
  ports: v.nullish(v.array(v.union([v.string(), v.number(), portSchema]))),
})
const entrySchema = v.object({
  name: text,
  file: text,
  driver: text,
  driver_opts: v.nullish(v.record(v.string(), v.unknown())),
  external: v.optional(v.union([v.boolean(), v.object({ name: v.string() })])),
})
const entries = v.nullish(v.record(v.string(), v.nullable(entrySchema)))
const stackSchema = v.object({
  name: text,
  services: v.record(v.string(), serviceSchema),
  volumes: entries,
  networks: entries,
  secrets: entries,
  configs: entries,
})
