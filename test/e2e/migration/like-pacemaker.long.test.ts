// Debian's Pacemaker and the cluster imported from its CIB go through the same course, and call the agents alike.
import { join } from "node:path"
import { afterAll, beforeAll, expect, it } from "vitest"
import { Cluster } from "../../support/cluster/cluster.ts"
import type { Keys, ServicePlan } from "../../support/cluster/cluster-toml.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import {
  cibOf,
  element,
  importPacemaker,
  meta,
  operations,
  parameters,
  primitive,
} from "../../support/migration/cib.ts"
import { type Call, LoggedGroup, realPacemaker } from "../../support/migration/logged-group.ts"

const limit = 120_000
const text = `two  words; $(hostname) \`id\` /b* "a" 'b' \\n`
const deepCheck = element(
  "op",
  { name: "monitor", interval: "2s", timeout: "40s" },
  parameters({ OCF_CHECK_LEVEL: "20" }),
)

const cib = cibOf({
  properties: { "stonith-action": "off" },
  resources: [
    primitive("power", "stonith:fence_logged", parameters({ pcmk_host_map: "a:plug-a;b:plug-b;c:plug-c" })),
    element(
      "group",
      { id: "shop" },
      meta({ "resource-stickiness": "1000", "migration-threshold": "2" }),
      primitive("disk", "ocf:test:Logged", parameters({ text }), `<operations>${deepCheck}</operations>`),
      primitive("address", "ocf:heartbeat:IPaddr2", parameters({ ip: "10.78.46.100", cidr_netmask: "24" })),
      primitive(
        "app",
        "ocf:test:Logged",
        parameters({ undeclared: "1" }),
        operations({ name: "monitor", interval: "1s" }, { name: "stop", timeout: "30s" }),
      ),
    ),
  ],
  constraints: ["a", "b", "c"].map((node, index) =>
    element("rsc_location", { rsc: "shop", node, score: `${30 - index}` }),
  ),
})

interface Product {
  start(node: string): void
  whole(): Promise<unknown>
}

/** The starts and stops of each step, and who has the address after it. */
async function course(group: LoggedGroup, product: Product) {
  const { machines } = group.stage
  const steps: Record<string, { calls: readonly string[]; holders: readonly string[] }> = {}
  let from = 0
  const lines = () =>
    group
      .calls()
      .slice(from)
      .map(({ line }) => line)
  const called = (what: string) =>
    waitFor({ what, limit, instead: () => [...new Set(lines())].join() }, () =>
      lines().find((line) => line.includes(what)),
    )
  const step = async (name: string, last: string): Promise<void> => {
    await called(last)
    const checks = () => lines().filter((line) => line.endsWith("monitor app with address")).length
    const enough = checks() + 4
    await waitFor({ what: `checks after ${name}`, limit }, () => checks() >= enough || undefined)
    steps[name] = { calls: lines().filter((line) => !line.includes("monitor")), holders: group.holders() }
    from = group.calls().length
  }
  const boot = async (node: string): Promise<void> => {
    await group.turnOn(node)
    product.start(node)
    await product.whole()
    await step(`${node} boots as a standby`, `${node} monitor app`)
  }
  await step("first start", "start app")
  group.answer("a", "disk", 190)
  await step("degraded check", "monitor disk")
  group.answer("a", "app", 1)
  await step("failed check", "start app")
  group.answer("a", "app", 7)
  await step("dead program, at the threshold", "start app")
  machines.of("b").unplug()
  await called("b stop disk")
  await group.fence("b")
  await step("pulled cable", "start app")
  await boot("b")
  machines.of("c").signal("SIGSTOP")
  machines.of("c").signal("SIGKILL")
  await group.fence("c")
  await step("killed daemons", "start app")
  await boot("c")
  await machines.of("b").turnOff()
  await group.fence("b")
  await step("power cut", "start app")
  return { steps, environments: environmentsOf(group.calls()) }
}

/** The variables of each kind of call on node a. Agents read a missing interval or check level as 0. */
function environmentsOf(calls: readonly Call[]) {
  const own = calls.filter(({ line }) => line.startsWith("a "))
  return Object.fromEntries(
    own.map(({ line, variables }) => {
      const all = { OCF_RESKEY_CRM_meta_interval: "0", OCF_CHECK_LEVEL: "0", ...variables }
      const compared = Object.entries(all).filter(([name]) => !uncompared.test(name))
      return [
        `${line.split(" ", 3).join(" ")} ${all.OCF_RESKEY_CRM_meta_interval}`,
        Object.fromEntries(compared),
      ]
    }),
  )
}

/** The first two are Pacemaker's own. It sets the third only for an action that has an `op`. */
const uncompared = /^OCF_RESKEY_(crm_feature_set|CRM_meta_on_node_uuid|CRM_meta_name)$/

async function underPacemaker(group: LoggedGroup) {
  const { stage } = group
  const start = (node: string) => realPacemaker.startOne(stage, node)
  const whole = () =>
    waitFor(
      { what: "all are online", limit, interval: 1_000 },
      async () => (await realPacemaker.isWhole(stage)) || undefined,
    )
  await realPacemaker.prepare(stage)
  await stage.machines.turnOn()
  for (const node of stage.nodes) start(node)
  await whole()
  const [configuration = ""] = /<configuration>.*<\/configuration>/s.exec(cib) ?? []
  stage.machines.of("a").run("cibadmin", "--replace", "--scope", "configuration", "--xml-text", configuration)
  return await course(group, { start, whole })
}

async function imported(group: LoggedGroup) {
  const { machines, nodes, directory } = group.stage
  const { services, fences }: { services: ServicePlan[]; fences: Keys[] } = JSON.parse(
    JSON.stringify({ ...importPacemaker(cib).draft, nodes }),
  )
  const cluster = await Cluster.prepare({
    ...{
      name: "imported",
      directory,
      machines,
      program: workplace.program,
      sites: [{ name: "site", nodes }],
    },
    ...{
      profile: "relaxed",
      timings: {},
      hasWitness: false,
      hasLedger: false,
      trace: false,
      services,
      fences,
    },
  })
  try {
    cluster.startAgents()
    return await course(group, {
      start: (node) => cluster.agent(node).start(),
      whole: () => cluster.whole(limit),
    })
  } finally {
    await cluster.end()
  }
}

const workplace = await createWorkplace("like-pacemaker")
let theirs: Awaited<ReturnType<typeof course>>
let ours: typeof theirs

function run(product: typeof imported) {
  const group = new LoggedGroup(join(workplace.directory, product.name))
  return product(group).finally(() => group.stage.machines.remove())
}

beforeAll(async () => {
  const runs = [run(underPacemaker), run(imported)] as const
  await Promise.allSettled(runs)
  theirs = await runs[0]
  ours = await runs[1]
}, 900_000)

afterAll(() => removeWorkplace(workplace))

it("the same resources start and stop in the same order, and the same node has the address", () => {
  expect(
    Object.values(theirs.steps)
      .flatMap(({ holders }) => holders)
      .join(""),
  ).toBe("aaabccbbc")
  expect(ours.steps).toEqual(theirs.steps)
})

it("[H7] starts, stops, probes and checks get the same OCF variables", () => {
  expect(theirs.environments["a monitor disk 2000"]).toMatchObject({
    OCF_RESKEY_text: text,
    OCF_CHECK_LEVEL: "20",
  })
  expect(ours.environments).toEqual(theirs.environments)
})
