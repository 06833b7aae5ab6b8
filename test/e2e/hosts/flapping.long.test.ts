// Three nodes on machines of their own. The switch drops 30 % of the datagrams to and from one of them.

import { setTimeout as sleep } from "node:timers/promises"
import { expect, it } from "vitest"
import { now, waitFor } from "../../support/cluster/waiting.ts"
import { useLab } from "../lab.ts"

const names = ["a1", "a2", "a3"]

const lab = useLab({
  name: "flapping",
  sites: [{ name: "a", nodes: names }],
  hasWitness: false,
  machines: { interfaces: (host) => [[`10.98.0.${host}/24`]] },
})

it("[R17] [R19] a lossy node is named without a restart, held once it drops out, and returns", async () => {
  const { network } = lab.machines
  const { node: owner, epoch } = await lab.cluster.active(30_000)
  expect(owner).not.toBe("a3")
  const lossFrom = now()
  network.drop(
    ["a1", "a2"].flatMap((other) => [
      { from: other, to: "a3", percent: 30 },
      { from: "a3", to: other, percent: 30 },
    ]),
  )
  await waitFor({ what: "the owner names a3", limit: 30_000, interval: 250 }, async () => {
    const { flapping } = await lab.presentStatusOf(lab.agent(owner))
    return flapping?.find(({ node }) => node === "a3")
  })
  const named = Math.round(now() - lossFrom)
  await sleep(30_000)
  const gap = Math.round(lab.cluster.ledger.longestGap(lossFrom, now()))
  console.log(`named after ${named} ms; longest gap between writes ${gap} ms`)
  expect((await lab.cluster.active(30_000)).epoch).toBe(epoch)
  network.unplug("a3")
  await sleep(2_000)
  network.plug("a3")
  for (const name of names) {
    const isHeld = async () => {
      const { flapping } = await lab.presentStatusOf(lab.agent(name))
      return flapping?.some(({ node, held }) => node === "a3" && held) || undefined
    }
    await waitFor({ what: `${name} says that a3 is held`, limit: 90_000, interval: 250 }, isHeld)
  }
  const ringId = async () => (await lab.presentStatusOf(lab.agent("a1"))).ring?.id
  const before = await ringId()
  await sleep(10_000)
  expect(await ringId()).toBe(before)
  for (const name of names)
    expect((await lab.agent(name).complaints()).join("\n")).toMatch(/node a3 is flapping, and is held/)
  network.heal()
  await waitFor({ what: "a3 is back", limit: 60_000, interval: 250 }, async () => {
    const { ring, flapping } = await lab.presentStatusOf(lab.agent("a3"))
    return (ring?.members.length === 3 && flapping?.length === 0) || undefined
  })
}, 240_000)
