/** One schedule for each rule about nodes that are cut off (SPEC CO). `cut-off-mutations.ts` removes the rules. */
import { serviceName } from "../../../protocol/units.ts"
import type { Schedule } from "../schedules.ts"
import { type AddedLink, Plant, type Port, type Setting } from "./plant.ts"

type Changes = Partial<Setting> & { readonly added?: AddedLink }

/** By default, a pair with a serial line and one virtual IP, and with the gateway and the witness on its network. */
function schedule(changes: Changes, play: (plant: Plant) => string | undefined): Schedule {
  const usual: Setting = { layout: "1x2", gateway: "first", witness: "first", services: ["web"], seed: 1 }
  const setting = { ...usual, ...changes }
  return {
    // A plant has a configuration of its own.
    layout: "1x2",
    play() {
      const plant = new Plant(setting, changes.added ?? "serial")
      return play(plant) ?? plant.world.violations[0]
    },
  }
}

/** All services must be available after the last of these states. */
function servesAfter(...states: readonly (readonly Port[])[]) {
  return (plant: Plant): string | undefined => {
    for (const state of states.slice(0, -1)) plant.set(state, 25_000)
    const available = plant.settle(states.at(-1) ?? [])
    const missing = plant.services.filter((name) => !available.includes(name))
    return missing.length === 0 ? undefined : `${missing} is unavailable`
  }
}

/** No service may stop or move while `happens` runs. */
function undisturbed(happens: (plant: Plant) => void) {
  return (plant: Plant): string | undefined => {
    const { world } = plant
    const activations = () =>
      plant.services
        .flatMap((name) => world.active(name).map((id) => `n${id} at ${world.epochOf(id, name)}`))
        .join()
    const before = activations()
    happens(plant)
    return activations() === before ? undefined : `the owners were ${before}, and are ${activations()}`
  }
}

const staysIn = (state: readonly Port[]) => undisturbed((plant) => plant.set(state, 20_000))

/** Node 1 and the others do not hear each other on the first link, although all ports work. */
function split({ world }: Plant): void {
  for (const other of world.hosts.keys()) world.cuts.add(`1>${other}/0`).add(`${other}>1/0`)
}

function runsOn({ world, services }: Plant, id: number): string | undefined {
  const isThere = () => services.every((name) => world.active(name).join() === `${id}`)
  return world.runUntil(isThere, 30_000) ? undefined : `node ${id} has not taken over`
}

const noSigns = { gateway: "none", witness: "second" } as const
const tieBreaker = { gateway: "none", witness: "none", tieBreaker: 2 } as const

export const cutOffSchedules = {
  "only-carrier-tells": schedule({ ...noSigns, services: ["batch"] }, servesAfter(["unplugged"])),
  "only-gateway-tells": schedule({ witness: "dead", services: ["db"] }, servesAfter(["silent"])),
  "only-witness-tells": schedule(
    { layout: "1x3", gateway: "none", added: "disk" },
    servesAfter(["silent", "sound", "off"]),
  ),
  "only-neighbour-tells": schedule(
    { layout: "1x4", gateway: "none", witness: "none", added: "disk" },
    servesAfter(["silent", "sound", "sound", "silent"]),
  ),
  "majority-without-witness": schedule({ layout: "1x5", gateway: "none", added: "disk" }, (plant) => {
    for (const id of [3, 4, 5]) {
      plant.world.cuts.add(`${id}>@witness`)
      for (const other of [1, 2]) plant.world.cuts.add(`${id}>${other}/0`)
    }
    return runsOn(plant, 3)
  }),
  "gateway-without-witness": schedule({}, (plant) => {
    split(plant)
    plant.world.cuts.add("1>@witness")
    return runsOn(plant, 2)
  }),
  "gateway-misses-request": schedule(
    {},
    undisturbed((plant) => {
      const { world } = plant
      const { interfaces } = world
      split(plant)
      world.run(10_000)
      let isMissed = false
      world.interfaces = interfaces && {
        ...interfaces,
        stateOf(host, index) {
          if (host.id !== 1 || isMissed) return interfaces.stateOf(host, index)
          isMissed = true
          return { hasCarrier: true, gateway: false }
        },
      }
      world.run(15_000)
    }),
  ),
  "older-member-takes-over": schedule({ older: 2, added: "network" }, servesAfter(["silent"])),
  "tie-breaker-decides": schedule(tieBreaker, servesAfter(["silent"])),
  "lowest-owner-decides": schedule(
    { ...noSigns, services: ["web", "batch"], homes: { web: 2 } },
    servesAfter(["sound", "silent"]),
  ),
  "only-owner-stays": schedule({ ...noSigns, homes: { web: 2 } }, servesAfter(["silent"])),
  "standby-overrules-votes": schedule({ ...tieBreaker, tieBreaker: 1 }, (plant) => {
    plant.set(["silent"], 15_000)
    plant.world.command(2, { kind: "node-standby", node: plant.world.host(1).id })
    return runsOn(plant, 2)
  }),
  "second-network-has-no-votes": schedule(
    { ...tieBreaker, clients: "second", added: "network" },
    staysIn(["sound", "second"]),
  ),
  "crossover-pulled": schedule({ ...tieBreaker, services: ["batch"] }, staysIn(["unplugged", "unplugged"])),
  "crossover-pulled-under-database": schedule(
    { ...tieBreaker, clients: "second", services: ["store"] },
    servesAfter(["unplugged", "unplugged"]),
  ),
  "address-on-second-network": schedule(
    { gateway: "second", clients: "second", added: "network", services: ["web", "batch"] },
    servesAfter(["second"]),
  ),
  "gateway-on-second-network": schedule(
    { gateway: "second", witness: "second", layout: "1x3", added: "network", services: ["batch"] },
    servesAfter(["silent"]),
  ),
  "address-without-link": schedule({ clients: "elsewhere", added: "network" }, staysIn(["silent"])),
  "database-address-without-link": schedule(
    { layout: "1x3", clients: "elsewhere", added: "disk", services: ["db"] },
    servesAfter(["silent", "silent", "silent"]),
  ),
  "each-lacks-a-network": schedule({ gateway: "second", added: "network", services: ["batch"] }, (plant) => {
    // One direction of each network still carries the ring.
    plant.set(["deaf", "sound"], 0)
    const { world } = plant
    world.cuts.add("1>2/1")
    world.interfaces = {
      clients: 0,
      stateOf: ({ id }, index) => ({ hasCarrier: true, gateway: id === 2 - index }),
    }
    const isUnable = () => [1, 2].some((id) => world.core(id).cutOff?.obstacles !== undefined)
    return world.runUntil(isUnable, 20_000) ? "a node calls itself cut off" : undefined
  }),
  "gateway-fails-after-move": schedule({ witness: "none", tieBreaker: 1 }, (plant) => {
    plant.set(["silent"], 20_000)
    return staysIn(["silent", "silent"])(plant)
  }),
  "no-successor": schedule({}, (plant) => {
    plant.world.command(1, { kind: "node-standby", node: plant.world.host(2).id })
    return staysIn(["silent"])(plant)
  }),
  "cut-off-in-maintenance": schedule({}, (plant) => {
    plant.world.command(1, { kind: "maintenance-on", service: undefined })
    return staysIn(["silent"])(plant)
  }),
  "replica-cut-off": schedule({ services: ["db"] }, servesAfter(["sound", "silent"])),
  "primary-with-votes-cut-off": schedule({ witness: "none", tieBreaker: 1, services: ["db"] }, (plant) => {
    plant.world.services.stopDurations.set("1:db", 3_000)
    return servesAfter(["silent"])(plant)
  }),
  "switch-returns-without-primary": schedule(
    { ...noSigns, layout: "1x3", added: "disk", services: ["store"] },
    servesAfter(["silent", "silent", "silent"], ["silent"]),
  ),
  "carrier-returns-without-primary": schedule(
    { ...noSigns, services: ["db"] },
    servesAfter(["unplugged", "unplugged"], ["unplugged"]),
  ),
  "no-verdict-comes": schedule({ services: ["db"] }, (plant) => {
    plant.world.interfaces = undefined
    return servesAfter(["sound", "silent"], ["sound", "silent"])(plant)
  }),
  "all-cables-pulled": schedule({ added: "network" }, staysIn(["unplugged", "unplugged"])),
  "started-without-carriers": schedule(
    { ...noSigns, layout: "1x3", added: "network", services: ["db"] },
    (plant) => {
      const { world } = plant
      const service = serviceName("db")
      world.command(1, { kind: "service-stop", service })
      plant.set(["unplugged", "unplugged", "unplugged"], 5_000)
      const before = world.log.length
      world.command(1, { kind: "service-start", service })
      world.run(5_000)
      if (world.log.slice(before).some(({ event }) => event === "service-assigned"))
        return "a replica was chosen for promotion"
      const nodes = world.core(1).ordered.inSync?.[0]?.nodes
      return nodes?.length === 3 ? undefined : `only ${nodes} is still in sync`
    },
  ),
  "owner-unplugged": schedule({ added: "disk" }, (plant) => {
    plant.world.interfaces = undefined
    plant.set(["unplugged"], 4_000)
    return plant.owners() === "2" ? undefined : "the virtual IP has waited for a timeout"
  }),
  "coordinator-cut-off": schedule({ layout: "2x2", added: "disk" }, (plant) => {
    plant.world.witnessUp = false
    plant.world.run(10_000)
    const { coordinator } = plant.world.core(1).view ?? {}
    return servesAfter(coordinator === 1 ? ["silent"] : ["sound", "silent"])(plant)
  }),
  "member-cut-off-without-witness": schedule(
    { layout: "1x3", witness: "dead", added: "network" },
    (plant) => {
      const { world } = plant
      plant.set(["sound", "deaf"], 20_000)
      const hasRole = () => world.core(1).view?.coordinator === 2
      return world.runUntil(hasRole, 70_000) ? "the node that is cut off is the coordinator" : undefined
    },
  ),
  "line-keeps-third-out": schedule(
    { layout: "1x3", witness: "none", services: ["batch"], batchNodes: ["n1", "n3"] },
    servesAfter(["deaf"]),
  ),
  "site-cut-off": schedule(
    { ...noSigns, layout: "2x3", added: "disk", services: ["db"], isInSyncAcrossSites: true },
    servesAfter(["silent", "silent", "silent"]),
  ),
  "site-cut-off-for-one-service": schedule(
    {
      ...noSigns,
      layout: "2x2",
      witness: "first",
      clients: "elsewhere",
      added: "disk",
      services: ["web", "batch"],
    },
    (plant) => {
      split(plant)
      for (const id of [1, 2]) plant.world.cuts.add(`${id}>@witness`)
      return runsOn(plant, 3)
    },
  ),
  "site-leaves-with-database": schedule(
    {
      ...noSigns,
      layout: "2x3",
      clients: "elsewhere",
      added: "disk",
      services: ["db", "batch"],
      homes: { db: 3 },
      isInSyncAcrossSites: true,
    },
    (plant) => {
      plant.world.run(5_000)
      plant.set(["sound", "mute", "mute"], 0)
      return runsOn(plant, 4)
    },
  ),
  "site-split-without-witness": schedule(
    { layout: "2x2", gateway: "none", witness: "dead", added: "disk" },
    undisturbed((plant) => {
      split(plant)
      plant.world.run(20_000)
    }),
  ),
  "site-cut-off-in-maintenance": schedule({ ...noSigns, layout: "2x3", added: "disk" }, (plant) => {
    plant.world.command(1, { kind: "maintenance-on", service: undefined })
    plant.world.run(2_000)
    return undisturbed(() => plant.set(["silent", "silent", "silent"], 30_000))(plant)
  }),
} satisfies Record<string, Schedule>
