/** Asks the servers from which clients get a service's names. The nodes' own resolvers may use others. */
import type { ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { ask } from "../../host/programs/query.ts"
import { zoneOf } from "../../resources/dns/check.ts"
import { NameServer } from "../../resources/dns/name-server.ts"
import { askSecondaries, staleText } from "../../resources/dns/secondaries.ts"
import { namesOf } from "./addresses.ts"

export interface CopyFinding {
  readonly kind: "stale" | "untested"
  readonly text: string
}

/** Rejects if a primary does not answer. */
export async function secondaryFindings(service: ServiceConfig): Promise<readonly CopyFinding[]> {
  const findings = namesOf(service).map(async (config) => {
    const zone =
      config.server &&
      zoneOf(config, { ask, run: () => Promise.reject(new Error("a check changes nothing")) })
    if (!(zone instanceof NameServer)) return []
    const { original, secondaries } = await askSecondaries(zone, { ask })
    return secondaries.flatMap(({ name, copies }): readonly CopyFinding[] => {
      if (copies.length === 0)
        return [{ kind: "untested", text: `name server ${name}, which does not answer` }]
      const stale = copies.find(
        ({ markers, addresses }) => markers !== original.markers && addresses !== original.addresses,
      )
      return stale === undefined
        ? []
        : [{ kind: "stale", text: staleText(name, config.record, stale, original) }]
    })
  })
  return (await Promise.all(findings)).flat()
}
