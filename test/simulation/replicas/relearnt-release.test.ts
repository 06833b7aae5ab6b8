/** SPEC RS26.7: the released core and arbiter of 0.4.0 accept an in-sync set with `isRelearnt`. */
import { appendFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { pathToFileURL } from "node:url"
import { expect, test } from "vitest"
import { encodeState } from "../../../node-agent/host/files/state.ts"
import { useRelease } from "../../e2e/upgrades/release.ts"
import { configOf } from "../../support/layouts.ts"
import { importPatched } from "../../support/patched.ts"
import type { World } from "../world/world.ts"
import { main, pairs, setAt, withDatabases } from "./setup.ts"
import { acceptWitness, forgottenLeave, writesAt } from "./voter-schedules.ts"

const release = dirname(useRelease("0.4.0"))

/** Makes a bundle of the release export these names, and returns its URL. */
function exposed(bundle: string, names: string): string {
  appendFileSync(join(release, bundle), `export { ${names} }`)
  return pathToFileURL(join(release, bundle)).href
}

const core = exposed("simulation.js", "createNode, step, nextDeadline, arbitrate, protocolVersions")
const { protocolVersions: versions } = await import(core)
const { readState } = await import(exposed("realtime.js", "readState"))

/** In the simulator's `file`, `call` goes to the release while `condition` holds. */
function redirected(file: string, call: string, condition = "host.isReleased") {
  const replace = call.replace(/^\w+/, `(${condition} ? released.$& : $&)`)
  return { file: `node-agent/simulation/${file}`, find: call, replace }
}

function importing(file: string, find: string) {
  return {
    file: `node-agent/simulation/${file}`,
    find,
    replace: `import * as released from "${core}"\n${find}`,
  }
}

const mixed = (await importPatched("test/simulation/world/world.ts", [
  importing("process.ts", "export function startProcess"),
  importing("simulator.ts", "export class Simulator"),
  importing("witness.ts", "export class SimulatedWitness"),
  redirected("process.ts", "createNode("),
  redirected("simulator.ts", "step(host.node"),
  redirected("simulator.ts", "nextDeadline(host.node"),
  redirected("witness.ts", "arbitrate(", "true"),
])) as { readonly World: typeof World }

function downgrade(world: World, ...ids: readonly number[]): void {
  world.powerOff(...ids)
  for (const id of ids) Object.assign(world.host(id), { isReleased: true, versions })
  world.start(...ids)
}

test("[RS26] a relearnt set passes through the state file, ring, WAN and witness of 0.4.0", () => {
  const world = new mixed.World(withDatabases(configOf(pairs.layout, pairs.config)))
  world.replicas.sharesNetwork = false
  world.start()
  forgottenLeave(world).run(40_000)
  const relearnt = [{ isRelearnt: true }]
  const { disk } = world.host(2)
  expect(disk && readState(encodeState(disk))).toMatchObject({ kind: "ok", state: { inSync: relearnt } })

  // Without their records, these nodes can get the set only from the ring and the WAN.
  world.powerOff(2, 3, 4)
  for (const id of [2, 3, 4]) world.loseDisk(id)
  downgrade(world, 2, 3, 4)
  world.run(40_000)
  for (const id of [2, 3, 4]) expect(world.host(id).disk?.inSync).toMatchObject(relearnt)

  // A new witness gets the set in its first memo.
  world.witness.replace()
  acceptWitness(world, 1)
  const isInMemo = () => JSON.stringify(world.core(1).tickets.get(main)?.memo ?? "").includes("isRelearnt")
  expect(world.runUntil(isInMemo, 90_000)).toBe(true)

  world.replicas.unstartable.clear()
  expect(writesAt(world, "north")).toBe(true)
  world.run(10_000)
  expect(setAt(world, 3)).toEqual([1, 2])
  for (const { disk } of world.hosts.values()) expect(disk?.inSync?.[0]).not.toHaveProperty("isRelearnt")
  expect(world.violations).toEqual([])
})
