// Debian's haproxy on two machines with real agents, and a virtual IP that runs only where haproxy answers. Each
// machine is a container, whose first process is the agent.

import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { nodeId } from "../../../protocol/units.ts"
import { now, waitFor } from "../../support/cluster/waiting.ts"
import { useLab } from "../lab.ts"

const names = ["a1", "a2"]
const timeout = 60_000
const virtualIp = "10.98.0.50"

const folderOf = (directory: string, name: string): string => join(directory, "haproxy", name)

const lab = useLab({
  name: "haproxy",
  sites: [{ name: "a", nodes: names, tieBreaker: "a1" }],
  hasWitness: false,
  machines: { isContainer: true },
  services: ({ directory }) => {
    const shell = (script: string) => [
      "/bin/sh",
      "-c",
      `cd ${folderOf(directory, "$QUORUMBEAT_NODE")}; ${script}`,
    ]
    const haproxy = {
      kind: "command",
      name: "haproxy",
      start: shell("haproxy -D -f haproxy.cfg -p pid"),
      stop: shell("test ! -e pid || kill $(cat pid); rm -f pid"),
      monitor: shell("kill -0 $(cat pid) || exit 7"),
      monitor_interval_ms: 1_000,
    }
    const address = { kind: "ip", name: "address", address: `${virtualIp}/24` }
    return [
      { name: "proxy", keys: { clone: true }, resources: [haproxy] },
      { name: "web", keys: { only_with: ["proxy"] }, resources: [address] },
    ]
  },
  companions: ({ machines, cluster }) => {
    const { directory } = cluster.layout
    machines.addGuest("client")
    for (const name of names) {
      mkdirSync(folderOf(directory, name), { recursive: true })
      const settings = `defaults
  mode http
  timeout client 1s
  timeout connect 1s
  timeout server 1s
frontend web
  bind *:8080
  http-request return status 200 content-type text/plain string "${name}"
`
      writeFileSync(join(folderOf(directory, name), "haproxy.cfg"), settings)
    }
  },
})

/** The machine whose haproxy answers at the virtual IP. */
function answering(what: string, except?: string): Promise<string> {
  const ask = `exec 3<>/dev/tcp/${virtualIp}/8080 && printf 'GET / HTTP/1.0\\r\\n\\r\\n' >&3 && tail -n 1 <&3`
  return waitFor({ what, limit: timeout, interval: 100 }, () => {
    try {
      const answer = lab.machines.of("client").run("timeout", "1", "bash", "-c", ask).trim()
      return names.includes(answer) && answer !== except ? answer : undefined
    } catch {
      return undefined
    }
  })
}

it("[S30] the address moves to the other machine when its haproxy is killed, and stays there", async () => {
  const first = await answering("haproxy answers at the address")
  const file = join(folderOf(lab.cluster.layout.directory, first), "pid")
  const previous = readFileSync(file, "utf8")
  const from = now()
  lab.machines.of(first).run("kill", "-9", previous.trim())
  const second = await answering("the other haproxy answers", first)
  process.stdout.write(`another haproxy answers ${Math.round(now() - from)} ms after the loss of the first\n`)
  const shown = await waitFor({ what: "haproxy runs on both machines again", limit: timeout }, async () => {
    const status = (await lab.agent(second).status())?.status
    const states = status?.clones?.flatMap(({ instances }) => instances.map(({ state }) => state))
    // The status is up to half a second old: at first it may still show the killed haproxy.
    const isNew = existsSync(file) && readFileSync(file, "utf8") !== previous
    return isNew && states?.join() === "running,running" ? status : undefined
  })
  expect(shown.services.find(({ name }) => name === "web")?.owner).toBe(second)
})

it("[S29] a node in standby runs no haproxy, and gets it back", async () => {
  const owner = await answering("haproxy answers")
  const node = nodeId(lab.agent(owner).node.id)
  await lab.agent(owner).command({ kind: "node-standby", node })
  const other = await answering("the other one answers", owner)
  const stateOf = async () => {
    const clones = (await lab.agent(other).status())?.status.clones
    return clones?.[0]?.instances.find((each) => each.node === owner)?.state
  }
  await waitFor(
    { what: "haproxy stopped", limit: timeout },
    async () => (await stateOf()) === "stopped" || undefined,
  )
  await lab.agent(other).command({ kind: "node-online", node })
  await waitFor(
    { what: "haproxy back", limit: timeout },
    async () => (await stateOf()) === "running" || undefined,
  )
})
