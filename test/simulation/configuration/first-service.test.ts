/** With its first service, each node builds its gate, which stalls the agent on a busy machine. */
import { expect, test } from "vitest"
import { TomlEditor } from "../../../node-agent/cli/config/text/toml-editor.ts"
import { documentOf, readDocument } from "../../../node-agent/host/files/configuration-document.ts"
import { fileOf, initialised, invited } from "../../support/invited.ts"
import { World } from "../world/world.ts"

/** Returns when node `slow` has stored the version with the first services, and is about to apply it. */
function addingServices(slow: number): World {
  const after = invited(initialised("industrial", "witness"), 3)
  const older = new TomlEditor(after.text).set(["version"], after.active.version - 1)
  const before = after.active.services.reduce((file) => file.remove(["service", 0]), older)
  const world = new World(fileOf(before.text).active, {
    readConfiguration: (document) => readDocument(document)?.config,
  })
  world.start()
  world.run(3_000)
  world.command(1, { kind: "configure", document: documentOf(after.text, undefined) })
  const end = world.now + 3_000
  while (world.core(slow).configuration.adopting === undefined && world.now < end) world.run(0.05)
  expect(world.now).toBeLessThan(end)
  return world
}

const downs = (world: World) => world.log.filter(({ event }) => event === "node-down")

test.each([1, 2, 3])(
  "[R7] node %i stalls for 600 ms at the first service, and is not reported down",
  (slow) => {
    const world = addingServices(slow)
    world.freeze(slow)
    world.run(600)
    world.thaw(slow)
    world.run(5_000)
    expect(downs(world)).toEqual([])
    expect(world.active("s1")).toHaveLength(1)
    expect(world.violations).toEqual([])
  },
)

test("[R7] a node that dies at that moment is reported, and the service starts without it", () => {
  const world = addingServices(3)
  world.kill(3)
  world.run(5_000)
  expect(downs(world)).toHaveLength(1)
  expect(world.active("s1")).toHaveLength(1)
  expect(world.violations).toEqual([])
})
