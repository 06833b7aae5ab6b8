// `quorumbeat witness deploy check` against the real Worker in workerd: as deployed to a mock of Cloudflare,
// and with one fault in its source for each step.

import { createHash, generateKeyPairSync } from "node:crypto"
import { once } from "node:events"
import { mkdtempSync, writeFileSync } from "node:fs"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { join, resolve } from "node:path"
import { text } from "node:stream/consumers"
import { build } from "esbuild"
import { afterAll, beforeAll, expect, it } from "vitest"
import type { StepResult } from "../../../node-agent/host/witness/check/check.ts"
import { Runtime } from "../../support/cloudflare/runtime.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { cluster, tomlOf } from "../../support/configurations.ts"
import { DeploymentLab, invitationIn } from "./deployment.ts"

const lab = new DeploymentLab()
const timeout = 480_000
const credential = "operator-credential-for-tests"
const pages: string[] = []
const receiver = createServer(async (request, response) => {
  pages.push(await text(request))
  response.writeHead(request.url?.startsWith("/gone") ? 404 : 200).end(request.url)
})
let source = ""

beforeAll(async () => {
  await once(receiver.listen(0, "127.0.0.1"), "listening")
  const entryPoints = [resolve(import.meta.dirname, "../../../worker/index.ts")]
  const external = ["cloudflare:*", "node:*"]
  const built = await build({
    entryPoints,
    external,
    bundle: true,
    format: "esm",
    target: "es2024",
    write: false,
  })
  source = built.outputFiles[0]?.text ?? ""
})
afterAll(() => void receiver.close())

type Fault = readonly [search: string, replacement: string]

/** Plain workerd has no static files. */
const withAssets: Fault = ["await files?.fetch(url)", "new Response('')"]

async function check(faults: readonly Fault[], { path = "/hook", interrupts = false } = {}) {
  const code = faults.reduce((code, [search, replacement]) => {
    expect.soft(code.includes(search), search).toBe(true)
    return code.replace(search, replacement)
  }, source)
  const variables = {
    WITNESS_KEY: JSON.stringify(generateKeyPairSync("ed25519").privateKey.export({ format: "jwk" })),
    OPERATOR_CREDENTIAL_SHA256: createHash("sha256").update(credential).digest("hex"),
    ALLOW_PRIVATE_RECEIVERS: "1",
  }
  const runtime = new Runtime(mkdtempSync(join(lab.workplace.directory, "witness-")), ["127.0.0.1/32"])
  try {
    const port = await runtime.port({
      code,
      compatibilityDate: "2026-10-01",
      compatibilityFlags: [],
      bindings: [
        { type: "durable_object_namespace", name: "CLUSTER", class_name: "ClusterWitness" },
        ...Object.entries(variables).map(([name, text]) => ({ type: "plain_text", name, text })),
      ],
    })
    const url = `http://127.0.0.1:${port}`
    const clusters = async (): Promise<readonly string[]> => {
      const response = await fetch(`${url}/v1/clusters`, {
        headers: { authorization: `Bearer ${credential}` },
      })
      return JSON.parse(await response.text()).clusters
    }
    const computer = lab.computer()
    writeFileSync(join(computer.home, "credential"), credential, { mode: 0o600 })
    const webhook = `http://127.0.0.1:${(receiver.address() as AddressInfo).port}${path}/webhook-token`
    const options = `--url ${url} --credential-file credential --webhook ${webhook} --timeout 20`
    const running = computer.quorumbeat(`witness deploy check ${options}`)
    if (interrupts) {
      await waitFor({ what: "the cluster", limit: 60_000, interval: 500 }, async () => (await clusters())[0])
      computer.running?.kill("SIGINT")
    }
    const { status, output } = await running
    for (const secret of [credential, "webhook-token", "127.0.0.1"]) expect(output).not.toContain(secret)
    return { status, output, left: await clusters() }
  } finally {
    await runtime.stop()
  }
}

const stepsWith = (result: StepResult["result"], output: string): readonly string[] =>
  output.match(new RegExp(`(?<=^${result} +)\\w+`, "gm")) ?? []

it("checks the saved deployment, and leaves its real cluster as it was", { timeout }, async () => {
  const { own } = lab
  const { url, publicKey } = invitationIn(await lab.deploy())
  writeFileSync(
    join(own.home, "cluster.toml"),
    tomlOf(cluster(2, 1, { witness: { url, public_key: publicKey } })),
  )
  await own.quorumbeat("witness register --config cluster.toml")
  const calls = lab.cloudflare.calls.length
  const { status, output } = await own.quorumbeat("witness deploy check")
  expect([status, stepsWith("unknown", output)], output).toEqual([3, ["receiver", "page"]])
  expect(output).toContain("Result: unknown")
  expect(lab.cloudflare.calls).toHaveLength(calls)
  const again = await own.quorumbeat("witness register --config cluster.toml --json")
  expect(again.output).toContain('"changed": false')

  lab.worker.isOnWorkersDev = false
  const gone = await own.quorumbeat("witness deploy check --json")
  expect(gone.status).toBe(1)
  expect(gone.output).toContain("cannot be reached")
  expect(gone.output).not.toContain(lab.worker.name)
})

it("passes a sound witness, whose alert arrives", { timeout }, async () => {
  const { status, output, left } = await check([withAssets])
  expect([status, left, stepsWith("pass", output).length], output).toEqual([0, [], 11])
  expect(JSON.parse(pages[0] ?? "").data.kind).toBe("site-silent")
})

it("deletes its cluster after Ctrl-C", { timeout }, async () => {
  const { status, output, left } = await check([withAssets], { interrupts: true })
  expect([status, left], output).toEqual([130, []])
  expect(output).toContain("Result: unknown")
})

const faults: readonly (readonly [StepResult["id"], ...Fault])[] = [
  ["access", "if (operator.value) return ok(", "if (false) return ok("],
  ["dashboard", "new Response('')", "undefined"],
  ["register", "/witness`", "/other`"],
  ["register", "created ? 201 : 200", "500"],
  ["receiver", 'ALLOW_PRIVATE_RECEIVERS === "1"', "NOTHING"],
  ["grant", 'raises ? "renew" : "repeat"', '"repeat"'],
  ["refusal", "hasWatched && waitedOut(", "true || waitedOut("],
  ["refusal", "waited.waited >= stretched(", "Infinity >= stretched("],
  ["handover", "waited.waited >= stretched(", "0 >= stretched("],
  ["handover", "rule: 4, epoch: next", "rule: 4, epoch: entry.epoch"],
  ["alarm", "await this.#storage.setAlarm(", "void ("],
  // What the object reads from storage differs from what it had in memory.
  [
    "storage",
    "this.#store.open();",
    "this.#store.open(); for (const each of Object.values(this.#store.known?.record.leases ?? {})) each.seq -= 1;",
  ],
  ["cleanup", 'app.delete("/v1/clusters/:cluster"', 'app.delete("/v1/nothing"'],
]

it("names the step that a broken witness fails, and cleans up", { timeout }, async () => {
  const expectFailure = (step: string, { status, output, left }: Awaited<ReturnType<typeof check>>): void => {
    expect.soft([status, stepsWith("fail", output)], output).toEqual([1, [step]])
    if (step === "cleanup") expect.soft(output).toContain(`witness delete --cluster ${left[0]}`)
    else expect.soft(left ?? []).toEqual([])
  }
  await Promise.all([
    ...faults.map(async ([step, ...fault]) => expectFailure(step, await check([withAssets, fault]))),
    check([withAssets], { path: "/gone" }).then((outcome) => expectFailure("page", outcome)),
  ])
})
