/** SPEC LN10.4: an incident opens and ends at the witness although a coordinator is lost with the event. */
import { expect, test } from "vitest"
import { nodeId } from "../../../protocol/units.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { World } from "../world/world.ts"

const [coordinator, member] = [nodeId(1), nodeId(2)]

function started() {
  const world = new World(calmConfigOf("1x4"), { seed: 1 })
  world.start()
  world.run(130_000)
  expect(world.core(member).view?.coordinator).toBe(coordinator)
  const posted: string[] = []
  const receive = world.witness.receive.bind(world.witness)
  world.witness.receive = (summary, ...rest) => {
    if (world.witness.up) posted.push(...summary.events.map(({ kind }) => kind))
    receive(summary, ...rest)
  }
  return { world, aboutGate: () => posted.filter((kind) => kind.startsWith("gate-")) }
}

function setGate(world: World, missing: string | undefined): void {
  world.event(member, { kind: "gate-changed", missing })
  world.run(100)
}

test.each(["stays off", "is back at once"])(
  "[LN10] events reach the witness in their order if the coordinator loses power with them, and %s",
  (fate) => {
    const { world, aboutGate } = started()
    world.witness.up = false
    setGate(world, "no nf_tables")
    setGate(world, undefined)
    setGate(world, "no nf_tables")
    expect(world.core(member).unsent).toEqual([])
    expect(world.core(coordinator).unsent).toHaveLength(3)
    world.powerOff(coordinator)
    if (fate === "is back at once") world.start(coordinator)
    world.run(5_000)
    world.witness.up = true
    world.run(60_000)
    expect(aboutGate()).toEqual(["gate-restored", "gate-missing"])
    expect(world.violations).toEqual([])
  },
)

test("[LN10] events are not relayed again for the loss of another member", () => {
  const { world, aboutGate } = started()
  setGate(world, "no nf_tables")
  world.run(10_000)
  world.powerOff(3)
  world.run(60_000)
  expect(aboutGate()).toEqual(["gate-missing"])
})

test("[LN10] old events are not relayed again, because the witness may have forgotten them", () => {
  const { world, aboutGate } = started()
  setGate(world, "no nf_tables")
  world.run(610_000)
  world.powerOff(coordinator)
  world.run(60_000)
  expect(aboutGate()).toEqual(["gate-missing"])
})
