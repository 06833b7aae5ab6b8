// What only DNS adds to `ways.long.test.ts`: faults of the name server, late updates, epochs and keys.

import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { beforeAll, beforeEach, expect, it, onTestFinished, vi } from "vitest"
import { compareActivations } from "../../../node-agent/core/replicated/activation-epoch.ts"
import { parseMarker } from "../../../node-agent/resources/dns/marker.ts"
import { ClientLab } from "../../support/clients/client-lab.ts"
import { DnsWay, keyFile, nameServer, record } from "../../support/clients/dns-way.ts"
import type { Agent } from "../../support/cluster/agent.ts"
import { Child, run } from "../../support/cluster/child.ts"
import { serviceTables } from "../../support/cluster/cluster-toml.ts"
import { now, waitFor } from "../../support/cluster/waiting.ts"
import { type Bind, writeKey, zone } from "../../support/dns/bind.ts"
import { CloudflareMock, failure } from "../../support/dns/cloudflare-mock.ts"
import { type Relay, responseCodes } from "../../support/dns/relay.ts"
import { verdictWith } from "../hosts/verdicts.ts"
import { quickSites, withHooks } from "../lab.ts"

vi.setConfig({ testTimeout: 240_000, hookTimeout: 240_000 })

const limit = 60_000
const way = new DnsWay(1)
const virtualIps = way.addresses
let bind: Bind
let relay: Relay

// Before the lab's own hook, which waits for the name.
beforeEach(async () => void (await bind.start()))

const lab = withHooks(new ClientLab({ name: "dns-sites", nodesPerSite: 1, ways: [way], timings: quickSites }))

beforeAll(() => {
  bind = way.servers.bind
  relay = way.servers.relay
})

const answers = (from: number) => lab.client.answers("dns", from)

const epoch = (): string => parseMarker(bind.values(`_quorumbeat.${record}`, "TXT")[0] ?? "")?.epoch ?? ""

/** Both streams of a command on the agent's machine, whatever its exit status. */
function quorumbeat({ machine, node }: Agent, ...words: readonly string[]): Promise<string> {
  const program = [process.execPath, lab.program, ...words, "--runtime-dir", node.runtimeDirectory]
  return run([...machine.inside, "sh", "-c", '"$@" 2>&1 || true', "sh", ...program])
}

let began: number
let owner: Agent
let other: Agent
let firstEpoch: string

beforeEach(() => {
  owner = lab.agent(lab.owners("dns")[0] ?? "")
  other = lab.others(owner)[0] ?? owner
  firstEpoch = epoch()
  began = now()
})

async function followed(): Promise<void> {
  await lab.served([other])
  expect(bind.values(record, "A")).toEqual([virtualIps[other.node.site]])
  expect(compareActivations(epoch(), firstEpoch)).toBe(1)
}

it("[DN3] an update of the old owner is delayed until after the takeover", async () => {
  await relay.hold()
  bind.update(`delete ${record} A`, `add ${record} 2 A ${virtualIps[owner.node.site]}`)
  // A new control process checks at once, and finds the wrong TTL.
  owner.signalControl("SIGKILL")
  await relay.held()
  await lab.cluster.loseSite(owner.node.site)
  await waitFor({ what: "the new marker", limit, interval: 200 }, () => epoch() !== firstEpoch || undefined)
  expect(await relay.release()).toBe(responseCodes.nxrrset)
  expect(bind.values(record, "A")).toEqual([virtualIps[other.node.site]])
  await followed()
})

it("the name server is away for a minute: the service moves and runs undisturbed, and the name follows later", async () => {
  await bind.stop()
  const back = now() + 60_000
  const words = [
    "ticket",
    "move",
    "main",
    other.node.site,
    "--force",
    "--runtime-dir",
    owner.node.runtimeDirectory,
  ]
  await lab.cluster.quorumbeat(...words)
  const { sent } = await waitFor({ what: "the service runs", limit }, () =>
    answers(began).find(({ node }) => node === other.name),
  )
  const activation = async () => (await lab.presentStatusOf(other)).services[0]?.epoch
  const before = await activation()
  await verdictWith(other, /pointer name is not set: no valid answer from name server/)
  await sleep(back - now())
  await bind.start()
  await followed()
  expect([await activation(), epoch()]).toEqual([before, before])
  const times = answers(sent).map((each) => each.sent)
  expect(Math.max(...times.slice(1).map((time, index) => time - (times[index] ?? 0)))).toBeLessThan(5_000)
})

it("[DN2] the epoch rises across a power failure of all nodes", async () => {
  await lab.cluster.turnOff("a1", "b1")
  await lab.cluster.turnOn("a1", "b1")
  await waitFor({ what: "a new marker", limit, interval: 200 }, () => epoch() !== firstEpoch || undefined)
  expect(compareActivations(epoch(), firstEpoch)).toBe(1)
})

it("[DN5] a wrong key at the standby site is reported before a takeover", async () => {
  writeKey(other.machine.path(keyFile))
  await other.stop(10_000)
  other.start()
  await verdictWith(owner, new RegExp(`^clients would not follow service dns to ${other.name}, .*BADSIG`))
  other.machine.run("cp", "-p", bind.keyFile, keyFile)
  await lab.cluster.healthy(90_000)
})

it("[DN6] a secondary server that does not answer degrades the status, and moves nothing", async () => {
  const status = () => expect.poll(() => quorumbeat(owner, "status"), { timeout: 180_000, interval: 3_000 })
  bind.update(`add gone.${zone} 60 A 127.0.0.9`, `add ${zone} 60 NS gone.${zone}.`)
  await status().toContain(`secondary server gone.${zone} gives no answer`)
  expect(epoch()).toBe(firstEpoch)
  bind.update(`delete ${zone} NS gone.${zone}.`)
  await status().not.toContain("gives no answer")
})

it("a rehearsal looks the name up on the way out and back", async () => {
  for (const { machine } of [owner, other]) {
    const script = `echo nameserver ${nameServer} >/run/resolv.conf; mount --bind /run/resolv.conf /etc/resolv.conf`
    machine.run("sh", "-c", script)
    onTestFinished(() => void machine.run("umount", "/etc/resolv.conf"))
  }
  await lab.cluster.healthy(limit)
  const report = JSON.parse(await quorumbeat(owner, "rehearse", "dns", "--yes", "--hold", "0", "--json"))
  const served = { client: { reached: expect.arrayContaining([`the name ${record}`]) } }
  expect(report).toMatchObject({ outcome: "passed", switchovers: [served, served] })
  await lab.served([owner])
  expect(lab.owners("dns")).toEqual([owner.name, other.name, owner.name])
  lab.forgetOwners()
})

// This case comes last, because it adds a pointer that never works.
it("neither key nor token appears in a log, status, report, difference or flight record", async () => {
  const api = new CloudflareMock()
  onTestFinished(() => api.close())
  await api.listen()
  api.intercept = () => failure(403, 10000, `Authentication error for ${api.token}`)
  const { directory, configFile, credentialFile, witnessDirectory, nodes } = lab.cluster.layout
  const folder = lab.machines.of("client").folder(".")
  const tokenFile = join(folder, "token")
  writeFileSync(tokenFile, api.token, { mode: 0o600 })
  // Each machine has a loopback interface of its own, so a socket file leads to the mock.
  const [{ port }, socket] = [new URL(api.url), join(folder, "mock.socket")]
  const inner = ["socat", `UNIX-LISTEN:${socket},fork`, `TCP:127.0.0.1:${port}`]
  const outer = ["socat", `TCP-LISTEN:${port},bind=127.0.0.1,fork`, `UNIX-CONNECT:${socket}`]
  const mockRelay = new Child({ name: "mock", program: inner, logFile: join(folder, "mock.log") })
  onTestFinished(() => mockRelay.kill())
  for (const machine of lab.machines.all) machine.startOnNetwork("to-mock", outer)
  const where = { cloudflare_zone: api.zone, cloudflare_url: api.url, secrets_file: tokenFile }
  const resources = [{ kind: "dns", name: "public", record: "web.example.com", ...where }]
  const added = serviceTables({ name: "dns", resources }).replace(/^.*\n.*\n/, "")
  const next = join(directory, "next.toml")
  writeFileSync(next, readFileSync(configFile, "utf8").replace("version = 1", "version = 2") + added)
  const printed = [await quorumbeat(owner, "config", "apply", next, "--yes")]
  expect(printed[0]).toContain("public")
  await verdictWith(owner, /pointer public is not confirmed: .*HTTP 403: Authentication error for \*\*\*/)
  expect(epoch(), "the change restarts nothing").toBe(firstEpoch)
  const files = ["--config", configFile, "--node", owner.name, "--state-dir", owner.node.stateDirectory]
  const credential = ["--credential-file", credentialFile]
  const incident = await waitFor(
    { what: "an incident about the pointer", limit, interval: 1_000 },
    async () => {
      const list = await lab.cluster.quorumbeat("alerts", "list", "--config", configFile, ...credential)
      return /^(\w+) .*pointer/m.exec(list)?.[1]
    },
  )
  printed.push(
    await quorumbeat(owner, "doctor", "--only", "resources", ...files),
    await lab.cluster.quorumbeat(
      "report",
      incident,
      ...credential,
      "--runtime-dir",
      owner.node.runtimeDirectory,
    ),
    await quorumbeat(owner, "status", "--json"),
    await quorumbeat(
      owner,
      "blackbox",
      "show",
      (await quorumbeat(owner, "blackbox", "keep")).split(" ").at(-1) ?? "",
    ),
  )
  expect(printed[1]).toContain("clients would not follow")
  expect(printed[2]).toContain("pointer")
  expect(printed[4]).toContain("Authentication error for ***")
  const written = [witnessDirectory, ...nodes.flatMap((node) => [node.directory, node.runtimeDirectory])]
    .flatMap((root) =>
      readdirSync(root, { recursive: true, encoding: "utf8" }).map((each) => join(root, each)),
    )
    .filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile())
  expect(written.join()).toMatch(/flight/)
  for (const text of [...printed, ...written.map((path) => readFileSync(path, "latin1"))])
    expect([text.includes(bind.secret), text.includes(api.token)]).toEqual([false, false])
})
