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
    async begin({ machines, directory }) {
      const ofSites = sites && {
        hasWitness: true,
        serviceKeys: { other_sites: "in-sync", patience_ms: 1_000 },
      }
      const plan = { machines, directory, program, profile, settings: {}, ...ofSites }
      database = await QuorumbeatDatabase.prepare(plan)
      database.cluster.startAgents()
    },
    async boot(_, machine) {
      prepared().agent(machine).start()
    },
    async switchover(_, primary) {
      const other = sites?.find(({ nodes }) => !nodes.includes(primary))
      if (other !== undefined) await prepared().moveTicket(primary, other.name)
      else await prepared().move(databases.find((each) => each !== primary) ?? "")
    },
    async isWhole({ machines }, primary) {
      if ((await replicasOf(machines.of(primary))).synchronous < databases.length - 1) return false
      // A replica of another site is in sync only when that site has stored it.
      const replicas = (await prepared().shown())?.replicas ?? []
      return replicas.filter(({ in_sync }) => in_sync).length === databases.length
    },
    // While the vote of the witness is awake, the other site has to wait it out (SPEC M12).
    isSettled: async () => sites === undefined || (await prepared().cluster.voteRests()),
    end: async () => await database?.cluster.end(),
  }
}
