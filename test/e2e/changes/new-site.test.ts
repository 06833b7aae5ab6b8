// One node at each of two sites, set up before any agent has run. The first one is behind a NAT.

import { expect, it } from "vitest"
import { GrowingCluster } from "../../support/pages/growing-cluster.ts"

const cluster = new GrowingCluster("new-site", [
  { name: "north", nodes: ["a1"] },
  { name: "south", nodes: ["b1"] },
])
const outside = "10.98.1.77"

it("a second site joins through a NAT, and gets a service by a switchover", async () => {
  const { machines } = cluster
  await cluster.init()
  await machines.type("a1", "\u0003")
  await cluster.translate("a1", outside)
  const invite = "quorumbeat invite --site south"
  expect(await machines.on("b1", `quorumbeat join ${await cluster.invite("a1", invite)}`)).toMatchObject({
    status: 1,
    output: expect.stringContaining(`invite again with --wan a1=${outside}`),
  })
  await machines.must("a1", "kill -9 $(cat invite.pid)")
  const token = await cluster.invite("a1", `${invite} --wan a1=${outside}`)
  await machines.must("b1", `quorumbeat join ${token}`)
  for (const name of ["a1", "b1"] as const) await machines.must(name, "systemctl start quorumbeat")
  await cluster.healthy("a1", "b1")
  await machines.must("a1", "quorumbeat service add ip 10.98.1.50/24 web")
  await cluster.activation("a1", "web")
  await machines.must("a1", "quorumbeat ticket extend main south --address web=10.98.2.50/24 --yes")
  await cluster.activation("a1", "web")
  await cluster.until("a1", "quorumbeat ticket move main south")
  await cluster.until("own", "ping -c 1 -W 1 10.98.2.50")
}, 180_000)

it("the address of a machine outside the cluster is refused for a new service, and a file gets a warning", async () => {
  const { machines } = cluster
  const [router] = /(?<=via )\S+/.exec(await machines.must("a1", "ip route")) ?? []
  const file = await machines.must("a1", "cat /etc/quorumbeat/cluster.toml")
  const addresses = (north: string | undefined): string => `north=${north}/24,south=10.98.2.51/24`
  expect(await machines.on("a1", `quorumbeat service add taken --ip ${addresses(router)}`)).toMatchObject({
    status: 1,
    output: expect.stringContaining(`taken was not added, because another machine has ${router} (hardware`),
  })
  const preview = async (address: string | undefined): Promise<string> => {
    const edit = `awk '/^version = / { $3 += 1 } { sub("10.98.1.50", "${address}") } 1'`
    await machines.must("a1", `${edit} /etc/quorumbeat/cluster.toml >new.toml`)
    return machines.must("a1", "quorumbeat config apply new.toml")
  }
  expect(await preview(router)).toContain(`warning: another machine has ${router}`)
  expect(await preview("10.98.1.51")).not.toContain("another machine")
  expect(await machines.must("a1", "cat /etc/quorumbeat/cluster.toml")).toBe(file)
}, 60_000)
