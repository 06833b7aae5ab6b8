/**
 * Quorumbeat with one of its profiles. At one site, applications connect to the virtual IP. Two sites have a witness,
 * the timings of a new cluster and synchronous replicas at both, and applications have a list of hosts.
 */
import type { ProfileName } from "../../../protocol/configuration/cluster.ts"
import { QuorumbeatDatabase } from "../../support/postgresql/quorumbeat.ts"
import { type Layout, replicasOf, type System } from "./system.ts"

export interface QuorumbeatPlan extends Pick<System, "name" | "title"> {
  readonly layout: Layout
  readonly profile: ProfileName
  readonly program: string
}

export function quorumbeat({ name, title, layout, profile, program }: QuorumbeatPlan): System {
  const { databases, sites } = layout
  let database: QuorumbeatDatabase | undefined
  const prepared = (): QuorumbeatDatabase => {
    if (database === undefined) throw new Error("not prepared")
    return database
  }
  return {
    name,
    title,
    layout,
    period: 1_000,
    addresses: () => prepared().addresses,
    async begin({ machines, directory, segmentMegabytes }) {
      const ofSites = sites && {
        hasWitness: true,
        serviceKeys: { other_sites: "in-sync", patience_ms: 1_000 },
      }
      const plan = { machines, directory, program, profile, segmentMegabytes, settings: {}, ...ofSites }
      database = await QuorumbeatDatabase.prepare(plan)
      database.cluster.startAgents()
    },
    async boot(_, machine) {
      prepared().agent(machine).start()
    },
    async switchover(_, primary) {
      const other = sites?.find(({ nodes }) => !nodes.includes(primary))
      if (other !== undefined) await prepared().moveTicket(primary, other.name)
      // A lasting preference would move the database back after the next fault, which the others do not do.
      else
        await prepared().move(databases[(databases.indexOf(primary) + 1) % databases.length] ?? "", {
          once: true,
        })
    },
    async isWhole({ machines }, primary) {
      if ((await replicasOf(machines.of(primary))).synchronous < databases.length - 1) return false
      // A replica of another site is in sync only when that site has stored it.
      const { replicas = [], failures = [] } = (await prepared().shown()) ?? {}
      // Each fault is meant to be the first. A node whose server was killed twice would be in backoff.
      if (failures.length > 0) await prepared().cleanUp(primary)
      return failures.length === 0 && replicas.filter(({ in_sync }) => in_sync).length === databases.length
    },
    // While the vote of the witness is awake, the other site has to wait it out (SPEC M12).
    isSettled: async () => sites === undefined || (await prepared().cluster.voteRests()),
    end: async () => await database?.cluster.end(),
  }
}
