// Replacing and removing a witness that has died, with real agents and the real witness (SPEC LC26).

import { afterAll, beforeAll, expect, it } from "vitest"
import { waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { addresses, type MachineName, PageMachines } from "../../support/pages/machines.ts"

const names = ["own", "a1", "a2"] as const
const urlAt = (port: number): string => `https://${addresses.own}:${port}`
const clusterFile = "/etc/quorumbeat/cluster.toml"
const startAgent = "quorumbeat agent >>agent.log 2>&1 & echo $! >pid"
const limit = 150_000

let workplace: Workplace
let machines: PageMachines

beforeAll(async () => {
  workplace = await createWorkplace("lost-witness")
  machines = new PageMachines(workplace, names)
  await machines.start("witness.example", { XDG_CONFIG_HOME: "" })
  await Promise.all(names.map((name) => machines.must(name, "apt install quorumbeat")))
  await machines.must(
    "a1",
    `quorumbeat init ${await newWitness(8787)} --cluster main --ip 10.0.0.50/24 --no-wait`,
  )
  await machines.must("a1", "quorumbeat invite >invite.log 2>&1 &")
  const [join] = await until("a1", "cat invite.log", /quorumbeat join qb1[\w-]+/)
  await machines.must("a2", join)
  await Promise.all([machines.must("a1", startAgent), machines.must("a2", startAgent)])
  await until("a2", "quorumbeat status", /^healthy$/m)
}, limit)

afterAll(async () => {
  await machines.end()
  removeWorkplace(workplace)
})

/** Sets up a witness with a new key. Returns an invitation. */
async function newWitness(port: number): Promise<string> {
  const url = urlAt(port)
  await machines.must(
    "own",
    `rm -rf witness; quorumbeat witness serve --url ${url} --listen '*:${port}' --state-dir witness >witness.log 2>&1 & echo $! >pid`,
  )
  const [, key = ""] = await until("own", `curl -sk ${url}/v1/witness`, /"public_key":"([\w-]+)"/)
  const login = `--url ${url} --credential-file witness/operator.credential --public-key=${key}`
  await machines.must("own", `quorumbeat witness login ${login}`)
  return invitationOf(url)
}

async function invitationOf(url: string): Promise<string> {
  return (await machines.must("own", `quorumbeat witness invite main --url ${url} 2>/dev/null`)).trim()
}

async function stop(name: MachineName): Promise<void> {
  await machines.must(
    name,
    "kill $(cat pid); while grep -qs quorumbeat /proc/$(cat pid)/cmdline; do sleep 0.1; done",
  )
}

function until(name: MachineName, command: string, pattern: RegExp): Promise<RegExpExecArray> {
  let last = ""
  const timeout = { what: `${name} prints ${pattern}`, limit: 70_000, interval: 500, instead: () => last }
  return waitFor(timeout, async () => {
    last = (await machines.on(name, command)).output
    return pattern.exec(last) ?? undefined
  })
}

async function refused(name: MachineName, command: string, text: string): Promise<void> {
  expect(await machines.on(name, command)).toEqual({ status: 1, output: expect.stringContaining(text) })
}

async function service(name: MachineName): Promise<unknown> {
  const [{ owner, epoch }] = JSON.parse((await machines.on(name, "quorumbeat status --json")).output).status
    .services
  expect([owner, epoch]).not.toContain(undefined)
  return { owner, epoch }
}

it("a witness that was set up again at the same URL is named, and replaced by one command", {
  timeout: limit,
}, async () => {
  const before = await service("a1")
  await stop("own")
  const invitation = await newWitness(8787)
  for (const name of ["a1", "a2"] as const)
    await until(name, "quorumbeat status", /certificate-other-witness/)
  await refused("a2", `quorumbeat witness add ${invitation} --yes`, "add --replace")
  expect(
    await machines.must("a1", `quorumbeat witness login ${await invitationOf(urlAt(8787))} 2>&1`),
  ).toMatch(/warning: this witness has the key/)
  await refused("a1", "quorumbeat witness register", "another witness answers at this address")
  await machines.must("a1", `curl -sk -w '%{certs}' -o /dev/null ${urlAt(8787)} | openssl x509 >other.crt`)
  await refused("a1", "quorumbeat witness register --witness-ca other.crt", "expected the key")
  await refused("a1", "quorumbeat service add ip 10.0.0.51/24 second", "refused (no-witness)")
  expect(await machines.must("a1", "quorumbeat explain under-way")).toContain("what it waits for")

  expect(await machines.must("a2", `quorumbeat witness add ${invitation} --replace`)).toContain(
    "not applied yet",
  )
  expect(await machines.must("a2", `quorumbeat witness add ${invitation} --replace --yes`)).toContain(
    "have accepted",
  )
  expect(await machines.must("a2", `quorumbeat witness add ${invitation} --replace --yes`)).toContain(
    "already has",
  )
  await machines.must("a1", `quorumbeat witness login ${await invitationOf(urlAt(8787))}`)
  for (const name of ["a1", "a2"] as const) {
    await until(name, "quorumbeat status", /^healthy$/m)
    await machines.must(name, "quorumbeat alerts list")
  }
  expect(await service("a1")).toEqual(before)
})

it("a dead witness is replaced by one at another URL, which then lets one node take over", {
  timeout: limit,
}, async () => {
  const before = await service("a1")
  await stop("own")
  await machines.must("a1", `quorumbeat witness add ${await newWitness(8788)} --replace --yes`)
  for (const name of ["a1", "a2"] as const) await until(name, "quorumbeat status", /^healthy$/m)
  expect(await service("a1")).toEqual(before)
  await stop("a1")
  await until("a2", "ip address", /10\.0\.0\.50/)
  await machines.must("a1", startAgent)
  await until("a1", "quorumbeat status", /^healthy$/m)
})

it("[W23] a replacement waits for all nodes, and a restored witness gives a lone node no vote", {
  timeout: 2 * limit,
}, async () => {
  await machines.must("own", "cp -a witness backup")
  await stop("a2")
  await stop("own")
  const serve = `quorumbeat witness serve --url ${urlAt(8788)} --listen '*:8788' --state-dir backup`
  await machines.must("own", `${serve} >witness.log 2>&1 & echo $! >pid`)
  await until("a1", "quorumbeat status", /quarantined|was restored or copied/)
  await machines.must("a1", "quorumbeat witness accept --yes")
  await until("a1", "quorumbeat status", /^witness +ok, quorum depends on its vote/m)

  await machines.must("own", "mv pid old.pid")
  const replace = `quorumbeat witness add ${await newWitness(8789)} --replace --yes 2>&1`
  await refused("a1", replace, "nothing was changed")
  await machines.must("a2", startAgent)
  await until("a1", "quorumbeat status", /^healthy$/m)
  expect(await machines.must("a1", replace)).toMatch(/no alert receivers.*deleted at the old witness/s)
  expect((await machines.on("a1", "quorumbeat doctor")).output).toContain("has no alert receivers")
  await machines.must("own", "kill $(cat old.pid)")
  await until("a1", "quorumbeat status", /^healthy$/m)
})

it("a dead witness is removed", { timeout: limit }, async () => {
  const before = await service("a1")
  await stop("own")
  await machines.must(
    "a1",
    `sed '/^\\[witness/,/^public_key/d' ${clusterFile} | awk '/^version/{$3++}1' >new.toml; quorumbeat config apply new.toml --yes`,
  )
  await until("a2", "quorumbeat status --json", /"witness": ?\{\s*"state": ?"none"/)
  expect(await service("a1")).toEqual(before)
})
