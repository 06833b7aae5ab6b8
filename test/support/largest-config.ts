/** Valid configurations at the limits of `bounds.ts`, with the densest relations between their services. */
import { bounds } from "../../protocol/configuration/bounds.ts"
import { key, type Plain, resource } from "./config-builder.ts"

export const relations = ["after", "only_with", "anti_affinity"] as const
export type Relation = (typeof relations)[number]

const upTo = (count: number) => Array.from({ length: count }, (_, index) => index + 1)

/** Each service names all earlier ones in `relation`. Sites have as many nodes as they may. */
export function largestConfig(relation: Relation, version = 1): Plain {
  const siteOf = (id: number) => `site${Math.ceil(id / bounds.nodesPerSite)}`
  return {
    cluster: "largest",
    version,
    profile: "relaxed",
    witness: { url: "https://witness.example.net", public_key: key(1000) },
    site: [...new Set(upTo(bounds.nodes).map(siteOf))].map((name) => ({ name })),
    node: upTo(bounds.nodes).map((id) => ({
      ...{ id, name: `n${id}`, site: siteOf(id), votes: 1 + (id % bounds.votes), public_key: key(id) },
      links: upTo(bounds.links).map((link) => `[fd00:${link}::${id}]`),
      wan: `198.51.100.${id}`,
    })),
    service: upTo(bounds.services).map((service) => ({
      name: `s${service}`,
      failback_after_s: 60,
      ...(service === 1 ? {} : { [relation]: upTo(service - 1).map((earlier) => `s${earlier}`) }),
      resource: upTo(bounds.resources).map((index) => ({
        ...{ kind: "ip", name: `r${index}` },
        address: `fd01::${service}:${index}/64`,
      })),
    })),
    fence: upTo(bounds.fences).map((fence) => ({
      name: `f${fence}`,
      agent: "fence_dummy",
      nodes: upTo(bounds.nodes).map((id) => `n${id}`),
    })),
  }
}

/** Fills the file nearly to its greatest length with the shortest keys, which cost most to read. */
export function withManyVariables(plain: Plain): Plain {
  const environment = Object.fromEntries(upTo(bounds.variables).map((index) => [`v${index}`, ""]))
  const resources = upTo(8).map((index) => resource(`r${index}`, { environment }))
  return { ...plain, service: (plain.service as Plain[]).map((each) => ({ ...each, resource: resources })) }
}

/** The same content as TOML, with inline tables. */
export function inlineToml(plain: Plain): string {
  const value = (found: unknown): string => {
    if (Array.isArray(found)) return `[${found.map(value).join(", ")}]`
    if (typeof found !== "object" || found === null) return JSON.stringify(found)
    return `{ ${pairs(found).join(", ")} }`
  }
  const pairs = (table: object) => Object.entries(table).map(([name, each]) => `${name} = ${value(each)}`)
  return `${pairs(plain).join("\n")}\n`
}
