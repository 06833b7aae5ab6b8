// A single node gains sites and nodes while firewalls, a NAT, interruptions and an older agent are in the way. The plain
// case is in test/e2e/installation/two-sites-page.long.test.ts.

import { expect, it, vi } from "vitest"
import { pathOf, withoutNodes, withVersion } from "../../../node-agent/cli/config/text/cluster-text.ts"
import { TomlEditor } from "../../../node-agent/cli/config/text/toml-editor.ts"
import { GrowingCluster } from "../../support/pages/growing-cluster.ts"
import type { MachineName } from "../../support/pages/machines.ts"
import { databaseDisks } from "../../support/postgresql/machines.ts"
import { useRelease } from "../upgrades/release.ts"

vi.setConfig({ testTimeout: 240_000 })

const cluster = new GrowingCluster(
  "adding-sites",
  [
    { name: "north", nodes: ["a1", "a2"] },
    { name: "south", nodes: ["b1", "b2"] },
    { name: "west", nodes: ["c1"] },
  ],
  databaseDisks(300),
)
const olderAgent = useRelease("0.2.0")
const start = "systemctl start quorumbeat"
const extend = "quorumbeat ticket extend main south --address web=10.98.2.50/24"
/** The address of b1 outside its site. */
const translated = "10.98.2.77"
const comment = "# ask the network team first"
let activation: string

const must = (name: MachineName, commands: string) => cluster.machines.must(name, commands)

async function refused(name: MachineName, command: string, reason: string): Promise<void> {
  const before = await cluster.file("a1")
  const { status, output } = await cluster.machines.on(name, command)
  expect(output).toContain(reason)
  expect(status).not.toBe(0)
  expect(await cluster.file("a1")).toBe(before)
}

async function whileBlocked(name: MachineName, port: number, run: () => Promise<void>): Promise<void> {
  const chain = "add chain inet block c { type filter hook input priority 0; }"
  await must(name, `nft 'add table inet block; ${chain}; add rule inet block c udp dport ${port} drop'`)
  await run().finally(() => must(name, "nft delete table inet block"))
}

/** `edit` is a shell command that changes `new.toml`. */
async function apply(edit: string): Promise<void> {
  const { version = 0 } = (await cluster.machines.status("a1"))?.status.configuration ?? {}
  const copy = `sed 's/^version = .*/version = ${version + 1}/' /etc/quorumbeat/cluster.toml >new.toml`
  await must("a1", `${copy}\n${edit}\nquorumbeat config apply new.toml --yes`)
}

it("a site is not added while its WAN does not work, and the error names the cause", async () => {
  await cluster.init()
  await cluster.machines.type("a1", "\u0003")
  await must("a1", start)
  await cluster.until("a1", "quorumbeat service add ip 10.98.1.50/24 web")
  await must("a1", `sed -i 's/^\\[\\[node\\]\\]/${comment}\\n&/' /etc/quorumbeat/cluster.toml`)
  activation = await cluster.activation("a1", "web")

  await refused("a1", "quorumbeat invite --site North", "the cluster has a site north")
  await refused("a1", "quorumbeat invite --site nroth", "if you are sure, add --yes")
  const join = `quorumbeat join ${await cluster.invite("a1", "quorumbeat invite --site south")}`
  await refused("b1", `${join} --site suoth`, "this invitation is for site south")
  await whileBlocked("a1", 5407, () =>
    refused("b1", join, "nothing arrives at a1 (10.98.1.1): open UDP 5407"),
  )
  await whileBlocked("b1", 5407, () => refused("b1", join, "nothing from a1 arrives here"))
  const own = cluster.machines.of("b1").address
  await cluster.translate("b1", translated)
  await refused("b1", join, `repeat the command with --wan ${translated}`)

  // The command ends after the cluster has changed, and before the machine has all its files.
  await must("b1", "mkdir -p /etc/quorumbeat/cluster.toml.new")
  expect((await cluster.machines.on("b1", `${join} --wan ${translated}`)).status).not.toBe(0)
  await must("b1", "rmdir /etc/quorumbeat/cluster.toml.new")
  await must("a1", "kill -9 $(cat invite.pid)")
  expect(await cluster.file("a1")).toContain(`wan = "${translated}"\nwan_bind = "${own}"`)
})

it("[LC19] a site that does not come up changes nothing for the service", async () => {
  await refused("a1", `${extend} --yes`, "site south is silent")
  await refused("a1", "quorumbeat invite --site west", "site south is silent")
  expect(await cluster.activation("a1", "web")).toBe(activation)
})

it("[LC19] the interrupted commands are repeated, and the new site trusts the witness without an operator", async () => {
  const token = await cluster.invite("a1", "quorumbeat invite --site south")
  const printed = await must("b1", `quorumbeat join ${token} --wan ${translated}`)
  expect(printed).toContain("quorumbeat ticket extend main south --address web=ADDRESS/PREFIX")
  await must("b1", start)
  await cluster.healthy("a1", "b1")
  await cluster.until("b1", "quorumbeat status | grep '^witness *ok'")
  expect(await cluster.file("b1")).toContain(comment)
  expect(await cluster.activation("a1", "web")).toBe(activation)
})

it("a node of another site invites the second node, whose link is tested by its neighbour", async () => {
  const join = `quorumbeat join ${await cluster.invite("a1", "quorumbeat invite --site south")}`
  await whileBlocked("b1", 5405, () => refused("b2", join, "nothing arrives at b1"))
  await whileBlocked("a1", 5407, () => refused("b2", join, "nothing arrives at a1"))
  await must("b2", join)
  expect(await cluster.file("b1")).toContain("votes = 2")
  await must("b2", start)
  await cluster.healthy("a1", "b1", "b2")
  expect(await cluster.file("a1")).not.toContain("votes")
  expect(await cluster.activation("a1", "web")).toBe(activation)
})

it("a release that cannot read the file does not join", async () => {
  const token = await cluster.invite("a1", "quorumbeat invite")
  await refused("a2", `${process.execPath} ${olderAgent} join ${token}`, "install the same")
  await must("a1", "kill -9 $(cat invite.pid)")
})

it("a third site joins beside an agent of 0.2.0, and no service stops for a file that it cannot read", async () => {
  await apply("sed -i '/^salt = /d' new.toml")
  await must("a2", `quorumbeat join ${await cluster.invite("a1", "quorumbeat invite")}`)
  await must("a2", `${process.execPath} ${olderAgent} agent >older.log 2>&1 & echo $! >agent.pid`)
  await cluster.healthy("a1", "b1")
  const printed = await must(
    "c1",
    `quorumbeat join ${await cluster.invite("a1", "quorumbeat invite --site west")}`,
  )
  expect(printed).toContain("WARNING: the path to a2 was not tested")
  expect(printed).toContain(`b1 (${translated}) reach each other`)
  await must("c1", start)
  await cluster.healthy("a1", "b1", "c1")
  await refused("a1", `${extend} --yes`, "upgrade the agent of a2 first")
  expect(await cluster.activation("a1", "web")).toBe(activation)
  await must("a2", `kill $(cat agent.pid); while kill -0 $(cat agent.pid); do sleep 0.2; done; ${start}`)
  await cluster.healthy("a1", "a2")
})

it("the ticket is extended only with an address and with consent", async () => {
  await refused("a1", "quorumbeat ticket extend main south --yes", "works only in its subnet at north")
  await refused("a1", extend, "this stops web for a few seconds")
  await refused("b1", extend, "this stops web for a few seconds")
  expect(await cluster.activation("a1", "web")).toBe(activation)
  await must("b1", `${extend} --yes`)
  await cluster.until("own", "ping -c 1 -W 1 10.98.1.50")
  expect(await must("a1", `${extend} --yes`)).toContain("already has site south")
  expect(await cluster.file("a1")).toContain(comment)
})

it("a database keeps its rows, does not wait for the new site, and later replicates to it", async () => {
  const folder = "/var/lib/postgresql/accounts"
  const prepare = `install -d -o postgres -g postgres -m 700 ${folder} ${folder}/data`
  const sql = (statement: string) => `cd /; runuser -u postgres -- psql -Atc '${statement}'`
  const atPrimary = async (site: MachineName, statement: string) => {
    const [primary] = (await cluster.activation(site, "accounts")).split(" ")
    return (await cluster.until(primary as MachineName, sql(statement))).output
  }
  for (const name of ["a1", "a2"] as const) await must(name, prepare)
  await apply(`cat >>new.toml <<'END'
[[ticket]]
name = "data"
sites = ["north"]
[[service]]
name = "accounts"
ticket = "data"
replicas = true
[[service.resource]]
kind = "postgresql"
name = "data"
data = "${folder}/data"
settings = { shared_buffers = "16MB" }
END`)
  await atPrimary("a1", "create table kept as select 42")
  await cluster.healthy("a1")
  const web = await cluster.activation("a1", "web")
  expect(await must("a1", "quorumbeat ticket extend data south --yes")).toContain(
    "accounts does not run at south",
  )
  expect(await atPrimary("a1", "table kept")).toBe("42\n")

  for (const name of ["b1", "b2"] as const) await must(name, prepare)
  await apply(`sed -i 's/^nodes = .*/other_sites = "in-sync"/' new.toml`)
  await cluster.until("a1", "quorumbeat status | grep 'accounts: survived'")
  await must("a1", "quorumbeat ticket move data south")
  expect(await atPrimary("b1", "table kept")).toBe("42\n")
  expect(await cluster.activation("a1", "web")).toBe(web)
})

it("[LC21] a site is lost halfway through an extension, and the kept file brings the service back", async () => {
  // West is still heard but hears nothing, so the first step is made and the second is not.
  await must("c1", "nft 'add table inet deaf; add chain inet deaf c { type filter hook input priority 0; }'")
  await must(
    "c1",
    "nft add rule inet deaf c tcp sport 443 drop; nft add rule inet deaf c udp dport 5407 drop",
  )
  const command = "quorumbeat ticket extend main west --address web=10.98.3.50/24 --yes"
  await must("a1", `${command} >extend.log 2>&1 & echo $! >extend.pid`)
  await cluster.until("a1", "! grep 'name = .web.' /etc/quorumbeat/cluster.toml")
  await cluster.machines.cutPower("c1")
  await must("a1", "kill -9 $(cat extend.pid)")

  const kept = await must("a1", "cat /etc/quorumbeat/cluster.toml.before")
  const file = new TomlEditor(withoutNodes(kept, ["c1"]))
  const { version = 0 } = (await cluster.machines.status("a1"))?.status.configuration ?? {}
  const text = withVersion(file.remove(pathOf(file, "site", "west")).text, version + 1)
  await must("a1", `cat >new.toml <<'END'\n${text}END`)
  await cluster.until("a1", "quorumbeat config apply new.toml --destroyed west --yes")
  await cluster.until("own", "ping -c 1 -W 1 10.98.1.50")
})
