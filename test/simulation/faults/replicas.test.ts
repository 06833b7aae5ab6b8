/** An operator who accepted every loss would hide a service that waits without a reason. */
import { expect, test } from "vitest"
import { decideAfterEdit } from "./replicas.ts"

test.each([
  {
    what: "an edit has removed the only in-sync node",
    files: [
      [1, 2, 3],
      [2, 3],
    ],
    inSync: [1],
    named: [2],
  },
  {
    what: "an edit has left one in-sync node",
    files: [
      [1, 2, 3],
      [2, 3],
    ],
    inSync: [1, 3],
    named: [],
  },
  { what: "no file was edited", files: [[1, 2, 3]], inSync: [1], named: [] },
  { what: "no written file named the in-sync node", files: [[2, 3]], inSync: [1], named: [] },
  {
    what: "no node was ever in sync",
    files: [
      [1, 2, 3],
      [2, 3],
    ],
    inSync: undefined,
    named: [],
  },
])("[RS17] the simulated operator names $named when $what", ({ files, inSync, named }) => {
  const configs = files.map((nodes) => ({ checksum: nodes.join(), services: [{ name: "ledger", nodes }] }))
  const commanded: number[] = []
  const world = {
    books: { newest: () => inSync && { nodes: inSync } },
    hosts: new Map([1, 2, 3].map((id) => [id, { id, node: { config: configs.at(-1) } }])),
    command: (id: number) => commanded.push(id),
  }
  decideAfterEdit(world as never, configs as never)
  expect(commanded).toEqual(named)
})
