// The guides to replacing, restoring and uninstalling, with systemd, while a client counts its failed requests.
// The tests share one cluster, and each continues where the last one ended.

import { afterAll, beforeAll, expect, it, vi } from "vitest"
import { withVersion } from "../../../node-agent/cli/config/text/cluster-text.ts"
import { TomlEditor } from "../../../node-agent/cli/config/text/toml-editor.ts"
import { nginx, postgresql } from "../../support/containers/containers.ts"
import { printJournalsOnFailure } from "../../support/containers/journals.ts"
import { SystemdCluster } from "../../support/first-year/systemd-cluster.ts"
import { type Block, blocksBelow, guideWith } from "../../support/pages/pages.ts"
import { nameThePages } from "../../support/pages/readme-walk.ts"

vi.setConfig({ testTimeout: 400_000 })

const backup = "quorumbeat-backup.tar.gz"
const nodes = ["a1", "a2"]
let cluster: SystemdCluster

printJournalsOnFailure(() => cluster.containers)
beforeAll(async () => {
  cluster = await SystemdCluster.create("lifecycle-page", { spares: ["b1"], configured: postgresql })
  await cluster.start()
}, 600_000)
afterAll(() => cluster.end(), 60_000)

const on = (name: string, commands: string) => cluster.of(name).must(commands)
const download = (name: string, file: string) => on(name, `base64 -w0 ${file}`)
const upload = (name: string, file: string, data: string) => on(name, `echo ${data} | base64 -d >${file}`)
const backUp = () => cluster.follow("## Back up the cluster's files")

function step(heading: string, index: number): Block {
  const block = blocksBelow(guideWith(heading), heading)[index]
  if (block === undefined) throw new Error(`"${heading}" has no block ${index}`)
  return block
}

async function withoutFailures(title: string, task: () => Promise<unknown>): Promise<void> {
  expect(await cluster.countRequests(title, task)).toMatchObject({ failed: 0 })
}

/** A new machine with the name and the address of the old one, and the packages. */
async function replaceMachine(name: string): Promise<void> {
  const machine = cluster.of(name)
  await machine.cutPower()
  machine.replaceDisk()
  await machine.turnOn()
  for (const each of [...nginx, ...postgresql])
    await machine.must(`DEBIAN_FRONTEND=noninteractive dpkg --configure ${each}`)
  await machine.must("systemctl disable --now nginx; apt-get install -y ./quorumbeat_*.deb")
  nameThePages([machine])
}

let beforeReplacement = ""

it("backs up", async () => {
  await backUp()
  beforeReplacement = await download("a2", backup)
})

it("an interrupted invitation leaves no token file", () =>
  on(
    "a1",
    "quorumbeat invite --token-file token & until [ -s token ]; do sleep 0.2; done; kill $!; wait $! || [ $? = 143 ]; [ ! -e token ]",
  ))

it("replaces a dead node", () =>
  withoutFailures("replace a dead node", async () => {
    await replaceMachine("a2")
    await cluster.join(
      "a2",
      "a1",
      step("## Replace a dead node", 0).text,
      step("## Replace a dead node", 1).text,
    )
    await cluster.healthy(...nodes)
  }))

it("names the outdated key of a backup from before the replacement", async () => {
  await upload("a2", backup, beforeReplacement)
  await on("a2", "systemctl stop quorumbeat; cp -p /etc/quorumbeat/node.key .; rm -r /var/lib/quorumbeat")
  await cluster.run({ ...step("## Restore all nodes", 0), machines: ["a2"] })
  await cluster.of("a2").until("quorumbeat status | grep 'node.key is no longer the key'")
  await cluster.of("a1").until("quorumbeat status | grep 'a2 cannot reach the witness'")
  await on("a2", "cp -p node.key /etc/quorumbeat; systemctl restart quorumbeat")
  await cluster.healthy(...nodes)
})

it("restores one node from a backup with an old ring key and an old file", () =>
  withoutFailures("restore one node", async () => {
    await backUp()
    const saved = await download("a2", backup)
    await on("a1", "quorumbeat key rotate; quorumbeat link change 1 a1=10.0.0.1:5415 a2=10.0.0.2:5415 --yes")
    await replaceMachine("a2")
    await upload("a2", backup, saved)
    await cluster.run(step("## Restore one node", 0))
    await upload("a2", "quorumbeat-current.tar.gz", await download("a1", "quorumbeat-current.tar.gz"))
    await cluster.run(step("## Restore one node", 1))
    await cluster.healthy(...nodes)
  }))

it("restores all nodes, which get a later change from the witness", async () => {
  await backUp()
  const saved = await Promise.all(nodes.map((name) => download(name, backup)))
  await on("a1", "quorumbeat service add ip 10.0.0.51/24 later")
  await cluster.countRequests("lose and restore all nodes", async () => {
    await Promise.all(nodes.map(replaceMachine))
    for (const [index, name] of nodes.entries()) await upload(name, backup, saved[index] ?? "")
    await cluster.run(step("## Restore all nodes", 0))
    await cluster.of("a1").until("quorumbeat status | grep 'which witness to trust'")
    // [LC7] The nodes fetch the later change before they trust the witness.
    await cluster.of("a1").until("quorumbeat status | grep ^later")
    await cluster.run(step("## Restore all nodes", 1))
    await cluster.healthy(...nodes)
  })
  await on("a1", "quorumbeat service remove later --yes")
})

it("[LC30] removes a site that is cut off, and tells it when it returns", async () => {
  const [a1, b1] = [cluster.of("a1"), cluster.of("b1")]
  await cluster.join("b1", "a1", "quorumbeat invite --site south")
  await cluster.healthy(...nodes, "b1")
  await a1.must("quorumbeat ticket extend main south --address web=10.0.0.50/24 --yes")
  await cluster.healthy(...nodes, "b1")
  const text = await a1.must("cat /etc/quorumbeat/cluster.toml")
  const file = new TomlEditor(withVersion(text, Number(/^version = (\d+)/m.exec(text)?.[1]) + 1))
  a1.write(
    "/var/tmp/edited.toml",
    file
      .remove(["node", 2])
      .remove(["site", 1])
      .text.replaceAll(/, "(south|b1)"/g, ""),
  )
  await withoutFailures("remove a site that is cut off", async () => {
    cluster.containers.network.unplug("b1")
    await a1.until("quorumbeat status | grep 'site south is silent'")
    await a1.must(`EDITOR="cp /var/tmp/edited.toml"\n${step("## Remove a site that is cut off", 0).text}`)
    await cluster.healthy(...nodes)
    const repeated = await a1.run("quorumbeat config apply new.toml --destroyed south --yes")
    expect(repeated.output).toContain("no differences from the active configuration")

    // At first it reaches only the witness.
    await b1.must("ip route add blackhole 10.0.0.1; ip route add blackhole 10.0.0.2")
    cluster.containers.network.plug("b1")
    await b1.until("quorumbeat status | grep 'probably removed'")
    expect((await b1.run("quorumbeat status")).output).not.toMatch(/Repair the network|witness register/)
    await b1.must("ip route flush type blackhole")
    await b1.until('[ "$(systemctl is-active quorumbeat)" = inactive ]')
    expect(await b1.must("journalctl -u quorumbeat")).toMatch(/node-removed.*no longer has this node/)
    await a1.until("quorumbeat history | grep '10.0.0.4 has the ring key'")
  })
  await b1.cutPower()
})

it("adds a database for the remaining tasks", async () => {
  for (const name of nodes) {
    await on(name, "echo manual >/etc/postgresql/15/main/start.conf; systemctl stop postgresql@15-main")
    await on(name, "echo host all postgres 10.0.0.0/24 trust >>/etc/postgresql/15/main/pg_hba.conf")
  }
  await on("a2", "rm -r /var/lib/postgresql/15/main")
  await on("a1", "quorumbeat service add db --ip 10.0.0.62/24 --postgresql /var/lib/postgresql/15/main --yes")
  await cluster.healthy(...nodes)
  await cluster.of("witness").until(`${psql} -c 'CREATE TABLE writes ()'`)
})

const psql = "/usr/lib/postgresql/15/bin/psql -h 10.0.0.62 -U postgres -At"

/** Commits ten times a second during `task`, on one connection. `\watch` ends at the first error. */
async function whileWriting(title: string, task: () => Promise<unknown>): Promise<void> {
  const client = cluster.of("witness")
  const writer = client.run(
    `echo $$ >writer; exec ${psql} >commits <<'END'\nINSERT INTO writes DEFAULT VALUES \\watch 0.1\nEND`,
  )
  const commits = () =>
    client.until("n=$(wc -l <commits); sleep 1; [ $(wc -l <commits) -gt $n ]; grep -c INSERT commits")
  await commits()
  await withoutFailures(title, task)
  process.stdout.write(`${title}: ${(await commits()).trim()} commits on one connection\n`)
  await client.must("kill $(cat writer)")
  expect((await writer).output).toBe("")
}

it("changes a node's address", () =>
  whileWriting("change a node's address", async () => {
    await cluster.follow("## Change a node's addresses")
    await cluster
      .of("witness")
      .until(`${psql} -c 'SELECT client_addr FROM pg_stat_replication' | grep 10.0.0.12`)
    await cluster.healthy(...nodes)
  }))

it("changes the witness's address", () =>
  withoutFailures("change the witness's address", async () => {
    const heading = "## Change the address of your own witness"
    const [invitation = ""] = /qbw1\S+/.exec(await cluster.run(step(heading, 0))) ?? []
    await on("a1", step(heading, 1).text.replace("INVITATION", invitation))
    await cluster.run(step(heading, 2))
    await cluster.healthy(...nodes)
    expect(await on("witness", "quorumbeat history --cluster office")).toContain("south")
  }))

const uninstall = "# Uninstall and keep the services running"
const processes = () => on("a1", "head -qn1 /run/nginx.pid /var/lib/postgresql/15/main/postmaster.pid")

it("[LC31] ends the cluster without a restart of nginx or PostgreSQL, and goes back", async () => {
  const a1 = cluster.of("a1")
  await a1.must("quorumbeat service add ip fd00::50/64 six --device eth0")
  await a1.must("quorumbeat service move web a1")
  await cluster.servedBy("a1")
  expect(await a1.run("quorumbeat node remove a1 --keep-services --yes")).toMatchObject({
    status: 2,
    output: expect.stringContaining("first remove a2"),
  })
  const before = await processes()
  await whileWriting("end the cluster", async () => {
    const printed = await cluster.run(step(uninstall, 0))
    expect(printed).toContain("cluster office: deleted at the old witness")
    expect(printed).toContain("add 10.0.0.50/24 to this machine's network configuration")
  })
  expect(await processes()).toBe(before)
  expect(await a1.must("ip address")).toContain("fd00::50")
  await cluster.countRequests("go back", async () => {
    await a1.must("systemctl start quorumbeat")
    await cluster.healthy("a1")
  })
})

it("[LC31] uninstalls, and leaves only the services, which start at boot", async () => {
  const a1 = cluster.of("a1")
  const before = await processes()
  await whileWriting("uninstall", () => cluster.follow(uninstall))
  expect(await processes()).toBe(before)
  for (const name of nodes)
    expect(
      await on(
        name,
        "nft list tables; find /etc /var/lib /run -name '*quorumbeat*' -not -path '*/postgresql/*' -not -path '/run/systemd/[pu]*'",
      ),
    ).toBe("")

  await a1.must("pg_ctlcluster --skip-systemctl-redirect 15 main stop")
  await a1.shutDown("reboot")
  // In place of the machine's network configuration.
  for (const address of ["10.0.0.50/24", "10.0.0.62/24"])
    cluster.containers.network.run("a1", "ip", ["address", "add", address, "dev", "eth0"])
  await a1.turnOn()
  // The interface has a new hardware address after each boot.
  for (const name of ["outside", "witness"])
    cluster.containers.network.run(name, "ip", ["neighbour", "flush", "all"])
  await cluster.servedBy("a1")
  await cluster.of("witness").until(`${psql} -c 'INSERT INTO writes DEFAULT VALUES'`)
})
