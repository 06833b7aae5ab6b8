// Real agents at two sites in different subnets, and one service with an address at each (SPEC C23).

import { existsSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import { quickSites, timeout, useLab } from "../lab.ts"
import { flag, operatorOf } from "../rehearse/operator.ts"

const sites = [
  { name: "north", nodes: ["n1"] },
  { name: "south", nodes: ["s1"] },
]
const [north, south] = ["10.98.1.50", "10.98.2.50"]

const lab = useLab({
  name: "site-addresses",
  sites,
  hasWitness: true,
  hasLedger: false,
  timings: quickSites,
  machines: { sites },
  services: (layout) => [
    {
      name: "web",
      keys: { proof: "gate" },
      resources: [
        { kind: "ip", name: "north", address: `${north}/24`, sites: ["north"] },
        { kind: "ip", name: "south", address: `${south}/24`, sites: ["south"] },
        ...flag("helper", layout).resources.map((each) => ({ ...each, nodes: ["n1"] })),
      ],
    },
  ],
})
const { run } = operatorOf(lab)

const inLab = (name: string) => join(lab.cluster.layout.directory, name)

/** The virtual IPs on a node, and whether its helper runs. */
function foundOn(node: string): readonly string[] {
  const listed = lab.machines.of(node).run("ip", "-o", "address")
  const addresses = [north, south].filter((address) => listed.includes(`${address}/`))
  return existsSync(inLab(`helper-${node}`)) ? [...addresses, "helper"] : addresses
}

const has = (node: string, expected: readonly string[]) =>
  expect.poll(() => foundOn(node), { timeout }).toEqual(expected)

const shows = (node: string, text: string) =>
  expect.poll(async () => (await run(node, "status --all")).output, { timeout }).toContain(text)

async function isSurvived(node: string): Promise<void> {
  const verdict = async () => {
    const answer = await lab.agent(node).status()
    return answer && judge(answer)
  }
  await expect
    .poll(verdict, { timeout })
    .toMatchObject({ state: "healthy", next_failure: { outcome: "survived" } })
}

it("[C23] each site runs its own resources, and ticket move brings up the other address", async () => {
  await has("n1", [north, "helper"])
  await isSurvived("n1")
  await shows("n1", `address ${north}`)
  await shows("s1", `active at site north; address ${north}`)
  expect((await run("s1", "status")).output).toMatch(new RegExp(`active +site north +${north}/`))
  expect(foundOn("s1")).toEqual([])
  expect((await run("n1", "ticket move main south")).status).toBe(0)
  await has("s1", [south])
  expect(foundOn("n1")).toEqual([])
  await shows("s1", `address ${south}`)
})

it("config check --resources looks only at the resources of the node", () => {
  const words = ["config", "check", lab.cluster.layout.configFile, "--resources", "--node"]
  const check = (node: string) =>
    lab.machines.of("s1").run("sh", "-c", '"$@"; :', "sh", process.execPath, lab.program, ...words, node)
  expect(check("s1")).toContain("this machine can run every resource")
  expect(check("n1")).toMatch(/resource north: no interface .*`sites`/)
})

it("[LC8] a resource that leaves a node is stopped there", async () => {
  const apply = async (version: number, nodes: string) => {
    const text = readFileSync(lab.cluster.layout.configFile, "utf8")
      .replace(/^version = \d+$/m, `version = ${version}`)
      .replace(/^nodes = \[ ?"\w+" ?\]$/m, `nodes = ["${nodes}"]`)
    writeFileSync(inLab("next.toml"), text)
    const applied = await run("s1", `config apply ${inLab("next.toml")} --yes`)
    expect(applied).toMatchObject({
      status: 0,
      output: expect.stringContaining("web stops before the change"),
    })
  }
  await apply(2, "s1")
  await has("s1", [south, "helper"])
  await isSurvived("s1")
  await apply(3, "n1")
  await has("s1", [south])
})

it("[C23] after a site loses power, the other site has its own address, as the status had said", async () => {
  await isSurvived("s1")
  await lab.cluster.loseSite("south")
  await has("n1", [north, "helper"])
})
