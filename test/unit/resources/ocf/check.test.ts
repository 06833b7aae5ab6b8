import { mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import { checkOcf } from "../../../../node-agent/resources/ocf/check.ts"
import type { OcfResource } from "../../../../node-agent/resources/ocf/description.ts"
import { clusterConfig, temporaryDirectory } from "../../control/fixtures.ts"

const address = { kind: "ip", name: "address", address: "10.0.0.60/24" }
const disk = { kind: "systemd", name: "disk", unit: "srv.mount" }
const refusal =
  "ocf:test:Agent: validate-all: exit status 5, not installed: no /srv/db for db_data validate-all"

describe("[H7] before its first start, an OCF agent", () => {
  it.each([
    ["that accepts its parameters", { validate: "exit 0" }, [], []],
    ["that does not implement the validation", { validate: "exit 3" }, [], []],
    [
      "that finds this machine unfit",
      { validate: "[ $OCF_CHECK_LEVEL = 0 ]" },
      [],
      [expect.stringContaining("on this machine")],
    ],
    ["whose meta-data is unusable", { actions: [] }, [], [expect.stringContaining("names no actions")]],
    ["that refuses them", {}, [refusal], []],
    ["that refuses them after an address", { before: [address] }, [refusal], []],
    [
      "that may need an earlier disk",
      { before: [disk] },
      [],
      [expect.stringContaining(`${refusal}; this is`)],
    ],
    ["that has no validate-all", { actions: ["start"] }, [], []],
    [
      "whose interpreter is missing",
      { interpreter: "/no/such/sh" },
      [expect.stringContaining("needs /no/such/sh, which cannot be run")],
      [],
    ],
  ])("%s", async (_what, agent, problems, warnings) => {
    expect(await check("ocf:test:Agent", agent)).toEqual({ problems, warnings })
  })

  it.each([
    "ocf:heartbeat:ethmonitor",
    "ocf:pacemaker:ping",
    "ocf:heartbeat:galera",
    "ocf:heartbeat:sg_persist",
  ])("that needs Pacemaker is refused: %s", async (agent) => {
    const { problems } = await check(agent, {})
    expect(problems).toEqual([expect.stringContaining("only works with Pacemaker")])
  })

  it("that replicates a disk is refused in a service without replicas", async () => {
    const { problems } = await check("ocf:linbit:drbd", {})
    expect(problems).toEqual([expect.stringContaining("only works in a service with replicas = true")])
  })
})

interface Agent {
  readonly interpreter?: string
  readonly actions?: readonly string[]
  readonly validate?: string
  /** Resources of the service that start before it. */
  readonly before?: readonly object[]
}

function check(name: string, agent: Agent) {
  const {
    interpreter = "/bin/sh",
    actions = ["start", "validate-all"],
    validate = `echo "ocf-exit-reason:no $OCF_RESKEY_path for $OCF_RESOURCE_INSTANCE $1" >&2; exit 5`,
    before = [],
  } = agent
  const root = temporaryDirectory()
  const folder = join(root, "resource.d", "test")
  mkdirSync(folder, { recursive: true })
  const described = `<a><parameter name="path"><content type="string"/></parameter>${actions.map((each) => `<action name="${each}" timeout="1s"/>`).join("")}</a>`
  const script = `#!${interpreter}\n[ "$1" = meta-data ] && echo '${described}' && exit 0\n${validate}\n`
  writeFileSync(join(folder, "Agent"), script, { mode: 0o755 })
  const data = { kind: "ocf", name: "data", agent: name, parameters: { path: "/srv/db" } }
  const [service] = clusterConfig({ service: [{ name: "db", resource: [...before, data] }] }).services
  const resource = service?.resources.at(-1)
  if (service === undefined || resource?.kind !== "ocf") throw new Error("the service has no agent")
  return checkOcf(resource as OcfResource, service, root)
}
