// The failover in `npm test`: three real agents on loopback addresses, which need neither root nor a package.

import { expect, it } from "vitest"
import { now } from "../support/cluster/waiting.ts"
import { useLab } from "./lab.ts"

const lab = useLab({ name: "loopback", sites: [{ name: "a", nodes: ["a1", "a2", "a3"] }], hasWitness: false })

it("the owner's agent is killed: the service moves, and stays there when that node returns", async () => {
  const before = lab.owner()
  const victim = lab.ownerAgent()
  const killed = now()
  await victim.kill()
  const after = await lab.succession(before, killed)

  victim.start()
  await lab.settled()
  const { services } = await lab.presentStatusOf(victim)
  expect(services).toMatchObject([
    { name: "ledger", owner: after.node, epoch: after.epoch, state: "running" },
  ])
})
