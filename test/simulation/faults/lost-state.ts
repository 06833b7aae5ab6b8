/** Losses of stored state, of nodes or of the witness. A run has only such losses as SPEC promises to survive together. */
import type { Host } from "../../../node-agent/simulation/machine.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { viewStanding } from "../../../protocol/configuration/votes.ts"
import { siteId } from "../../../protocol/units.ts"
import type { ArbiterState } from "../../../worker/portable/arbiter/state.ts"
import type { World } from "../world/world.ts"

export class LostState {
  readonly #world: World
  readonly #mayRollBack: boolean
  #forgot = false
  /** The witness, and with it every memo. */
  #replaced = false
  #snapshot: ArbiterState | undefined

  constructor(world: World, { mayRollBack }: { readonly mayRollBack: boolean }) {
    this.#world = world
    this.#mayRollBack = mayRollBack
  }

  replaceWitness(): void {
    if (!this.#mayRollBack || this.#forgot) return
    this.#replaced = true
    this.#world.witness.replace()
  }

  /** One node of a site at a time may forget, where the others or the memo know what any membership of it has done (SPEC V12). */
  forget(id: number): void {
    const host = this.#world.host(id)
    const config = this.#world.newest
    const others = config.nodes
      .filter((node) => node.site === host.site && node.id !== id)
      .map((node) => this.#world.host(node.id))
    const inUse = [config, ...others.map((other) => other.config)]
    // Its site was removed, or is new to one of its nodes.
    if (!inUse.every(({ sites }) => sites.some(({ name }) => name === host.site))) return
    const standing = (by: ClusterConfig, members: readonly Host[]) =>
      viewStanding(
        by,
        siteId(host.site),
        members.map((member) => member.id),
      ).kind
    const othersRemember = others.every(({ disk }) => disk !== undefined && disk.forgot !== true)
    // Where a change is under way an operator's confirmation is needed: a node that it adds is in no membership yet.
    const changing = others.some(({ disk }) => (disk?.configuration?.prepared ?? null) !== null)
    const isMajority = inUse.every((each) => standing(each, others) === "majority-alone")
    const needsMemo =
      standing(config, others) === "needs-witness" && standing(config, [host]) !== "majority-alone"
    const inMemo = needsMemo && !this.#replaced && !changing
    const isEdited = others.some(({ disk }) => (disk?.configuration?.votes?.length ?? 1) > 1)
    if (!othersRemember || (!isMajority && !inMemo) || this.#snapshot !== undefined || isEdited) return
    this.#forgot = true
    this.#world.loseDisk(id)
    // A node that lost its record is given the newest file (SPEC LC7).
    host.config = config
    this.#world.start(id)
  }

  /** All nodes of a site lose their state directories, and keep their data. No other voter has lost its state (SPEC RS26). */
  forgetAtSite(site: string): void {
    const world = this.#world
    const config = world.newest
    const hosts = [...world.hosts.values()].filter((host) => host.site === site)
    // A record that is lost while files differ or a change is under way needs an operator's confirmation (SPEC V12.11, V13).
    const isAgreed = [...world.hosts.values()].every(
      (host) =>
        host.config.checksum === config.checksum && (host.disk?.configuration?.prepared ?? null) === null,
    )
    const isListed = hosts.every(({ id }) => config.nodes.some((node) => node.id === id))
    const isMoving = hosts.every(({ suspendedAt, frozen }) => suspendedAt === undefined && !frozen)
    const isFirst = !this.#forgot && !this.#replaced && this.#snapshot === undefined
    if (!isAgreed || !isListed || !isMoving || !isFirst) return
    this.#forgot = true
    for (const { id } of hosts) {
      world.powerOff(id)
      world.loseDisk(id)
    }
  }

  /** First a backup, later its restoration. */
  rollBack(): void {
    if (!this.#mayRollBack || this.#forgot) return
    if (this.#snapshot === undefined) this.#snapshot = this.#world.arbiter
    else this.#world.witness.rollBack(this.#snapshot)
  }
}
