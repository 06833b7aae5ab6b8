// `quorumbeat witness serve` with real agents, which know only its public key. The package around it is tested in
// `installation/witness-package.long.test.ts`.

import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { createServer } from "node:https"
import type { AddressInfo } from "node:net"
import { join } from "node:path"
import { text } from "node:stream/consumers"
import { Agent, fetch } from "undici"
import { expect, it, onTestFinished } from "vitest"
import { Child, childrenOf, commandLine, run } from "../../support/cluster/child.ts"
import type { ClusterLayout } from "../../support/cluster/layout.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { Authority } from "../../support/equipment/certificates.ts"
import { timeout, useLab } from "../lab.ts"

/** Ports of the cluster's own block that nothing else uses. */
const portOf = ({ witnessPort }: ClusterLayout, offset = 0): number => witnessPort + 5 + offset
const urlOf = (layout: ClusterLayout): string => `https://127.0.0.1:${portOf(layout)}`
const fileOf = (...names: readonly string[]): string => join(lab.cluster.layout.directory, ...names)
const quorumbeat = (...words: readonly string[]) => [process.execPath, lab.program, ...words]

let authority: Authority

const lab = useLab({
  name: "own-witness",
  sites: [{ name: "a", nodes: ["a1", "a2"] }],
  hasWitness: true,
  configure: (toml, layout) => toml.replace(/witness_url = ".*"/, `witness_url = "${urlOf(layout)}"`),
  async companions({ cluster: { layout } }) {
    authority = new Authority(layout.directory)
    mkdirSync(fileOf("own"))
    copyFileSync(layout.witnessKeyFile, fileOf("own/witness.key"))
    await started("own", portOf(layout), "--allow-private-receivers")
    await run(quorumbeat("witness", "register", ...asOperator()))
  },
})

function asOperator(): readonly string[] {
  const { layout } = lab.cluster
  const credential = fileOf("own/operator.credential")
  return ["--config", layout.configFile, "--url", urlOf(layout), "--credential-file", credential]
}

function serve(name: string, port: number, ...options: readonly string[]): readonly string[] {
  return quorumbeat(
    "witness",
    "serve",
    "--state-dir",
    fileOf(name),
    "--listen",
    `127.0.0.1:${port}`,
    ...options,
  )
}

async function started(name: string, port: number, ...options: readonly string[]): Promise<Child> {
  const logFile = fileOf(`${name}.log`)
  writeFileSync(logFile, "")
  // The test's authority stands for one in the system's store.
  const environment = { SSL_CERT_FILE: authority.file }
  const child = new Child({ name, program: serve(name, port, ...options), logFile, environment })
  const instead = (): string => child.lastWords()
  await waitFor(
    { what: "it serves", limit: timeout, instead },
    () => /^serving /m.test(instead()) || undefined,
  )
  return child
}

async function startedBeside(name: string, ...options: readonly string[]): Promise<Child> {
  const child = await started(name, portOf(lab.cluster.layout, 1), ...options)
  onTestFinished(() => child.kill())
  return child
}

function trusting(file: string): Agent {
  const agent = new Agent({ connect: { ca: readFileSync(file) } })
  onTestFinished(() => agent.destroy())
  return agent
}

it("nodes reach it without a CA", async () => {
  await lab.statusWhen(lab.agent("a1"), "reaches the witness", ({ witness }) => witness.state === "ok")
})

it("it has no quota", async () => {
  const credential = readFileSync(fileOf("own/operator.credential"), "utf8").trim()
  const response = await fetch(`${urlOf(lab.cluster.layout)}/v1/witness/usage`, {
    headers: { authorization: `Bearer ${credential}` },
    dispatcher: trusting(fileOf("own/tls.crt")),
  })
  expect(await response.json()).toEqual({ plan: "none" })
})

it("an alert reaches a receiver on the LAN that the system trusts, and its link opens after signing in", async () => {
  const bodies: string[] = []
  const receiver = createServer(authority.issue("localhost"), async (request, response) => {
    bodies.push(await text(request))
    response.writeHead(204).end()
  })
  await new Promise<void>((resolve) => receiver.listen(0, "127.0.0.1", resolve))
  onTestFinished(() => void receiver.close().closeAllConnections())
  const hook = `https://localhost:${(receiver.address() as AddressInfo).port}/`
  const rules = `group_wait = "0s"\n[[receiver]]\nname = "lan"\nkind = "webhook"\nurl = "${hook}"
secret = "${lab.cluster.receiver.secret}"\n`
  writeFileSync(fileOf("own.toml"), rules, { mode: 0o600 })
  await run(quorumbeat("alerts", "apply", fileOf("own.toml"), ...asOperator()))
  await lab.agent("a2").kill()
  const body = await waitFor({ what: "an alert", limit: timeout }, () =>
    bodies.find((each) => /"link"/.test(each)),
  )
  const { link, kind } = JSON.parse(body).data

  const origin = urlOf(lab.cluster.layout)
  const dispatcher = trusting(fileOf("own/tls.crt"))
  expect((await fetch(link, { dispatcher })).status).toBe(401)
  const credential = readFileSync(fileOf("own/operator.credential"), "utf8").trim()
  const form = new URLSearchParams({ cluster: lab.plan.name, name: "", credential })
  const request = { method: "POST", body: form, headers: { origin }, redirect: "manual" } as const
  const [cookie = ""] = (
    await fetch(`${origin}/dashboard/sign-in`, { ...request, dispatcher })
  ).headers.getSetCookie()
  expect(cookie).toMatch(/; Secure/)
  const page = await fetch(link, { headers: { cookie: cookie.split(";")[0] ?? "" }, dispatcher })
  expect([page.status, await page.text()]).toEqual([200, expect.stringContaining(kind)])
})

it("a crash of workerd is a failure, and a kill of its parent leaves nothing in the way", async () => {
  const first = await startedBeside("crashes")
  const key = readFileSync(fileOf("crashes/witness.key"), "utf8")
  for (const pid of childrenOf(first.pid)) process.kill(pid, "SIGKILL")
  await first.ended
  expect([first.fate, first.lastWords(1)]).toEqual([
    "ended with status 1",
    "quorumbeat: workerd was killed by SIGKILL",
  ])
  const second = await startedBeside("crashes")
  const [workerd = 0] = childrenOf(second.pid)
  second.signal("SIGKILL")
  await waitFor({ what: "workerd has ended", limit: timeout }, () => !commandLine(workerd)[0] || undefined)
  await startedBeside("crashes")
  expect(readFileSync(fileOf("crashes/witness.key"), "utf8")).toBe(key)
})

it("a port that is in use is named", async () => {
  const port = portOf(lab.cluster.layout)
  await expect(run(serve("second", port))).rejects.toThrow(`TCP port ${port} is in use by another program`)
})

it("it serves the operator's certificate, and refuses a key that does not belong to it", async () => {
  const { cert, key } = authority.issue("localhost")
  const port = portOf(lab.cluster.layout, 1)
  const url = `https://localhost:${port}`
  const options = ["--tls-cert", fileOf("given.crt"), "--tls-key", fileOf("given.key"), "--url", url]
  writeFileSync(fileOf("given.crt"), cert)
  writeFileSync(fileOf("given.key"), authority.issue("localhost").key, { mode: 0o600 })
  await expect(run(serve("given", port, ...options))).rejects.toThrow(
    /status 2: .*given.key is not the key of/,
  )
  writeFileSync(fileOf("given.key"), key)
  await startedBeside("given", ...options)
  expect((await fetch(`${url}/v1/health`, { dispatcher: trusting(authority.file) })).status).toBe(200)
})
