// `quorumbeat witness deploy` with interruptions, refusals, rotations and unusual accounts, against a mock of Cloudflare's API.

import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { accountId, apiToken, refusal } from "../../support/cloudflare/account.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { cluster, tomlOf } from "../../support/configurations.ts"
import { DeploymentLab, invitationIn } from "./deployment.ts"

const lab = new DeploymentLab()
const upload = /^PUT A\/scripts\/[\w-]+$/

const keygen = async (words: string): Promise<string> =>
  (await lab.own.quorumbeat(`keygen ${words}`)).output.trim()

/** The calls of a deployment to a new account. */
const calls = [
  /^GET \/accounts$/,
  /^GET A\/scripts$/,
  /^GET A\/subdomain$/,
  /^PUT A\/subdomain$/,
  /assets-upload-session$/,
  /assets\/upload$/,
  upload,
  /^POST .*subdomain$/,
  /schedules$/,
]

it.each(calls)("killed after the call %s, it continues and leaves one witness", async (pattern) => {
  const { own, cloudflare } = lab
  cloudflare.account.subdomain = undefined
  cloudflare.intercept = async (call, proceed) => {
    const response = await proceed()
    if (pattern.test(call)) own.running?.kill("SIGKILL")
    return response
  }
  expect((await own.quorumbeat("witness deploy")).status).toBeNull()
  const before = cloudflare.account.workers.size > 0 ? lab.values : {}
  cloudflare.intercept = (_, proceed) => proceed()
  invitationIn(await lab.deploy())
  expect(lab.values).toMatchObject({ ...before, OPERATOR_CREDENTIAL_SHA256: lab.savedDigest() })
  expect(lab.worker.crons).not.toEqual([])
  expect(
    cloudflare.calls.filter((call) => !calls.some((each) => each.test(call)) && !call.startsWith("GET")),
  ).toEqual([])
})

it.each([
  [10034, 403, "verify the account's e-mail address"],
  [10063, 403, "open Workers & Pages"],
  [10021, 400, "did not accept the Worker's code"],
  [10000, 403, "Workers Scripts Edit"],
  [9106, 400, "Workers Scripts Edit"],
  [971, 429, "1,200 requests in five minutes"],
])("error %i gets advice", async (code, status, advice) => {
  lab.cloudflare.intercept = async (call, proceed) =>
    upload.test(call) ? refusal(code, "No.", status) : proceed()
  const outcome = await lab.own.quorumbeat("witness deploy")
  expect(outcome).toEqual({ status: 1, output: expect.stringContaining(advice) })
  expect(outcome.output).toContain(`cannot upload the Worker: No. (error ${code})`)
})

it("repeats a call that fails temporarily, and continues after an upload whose response was lost", async () => {
  const failed = new Set<string>()
  lab.cloudflare.intercept = async (call, proceed) => {
    if (failed.has(call) || !(upload.test(call) || /^POST .*subdomain$/.test(call))) return proceed()
    failed.add(call)
    if (!upload.test(call)) return new Response("<html>", { status: 502 })
    await proceed()
    return undefined
  }
  expect(await lab.own.quorumbeat("witness deploy")).toMatchObject({ status: 1 })
  invitationIn(await lab.deploy())
  expect(lab.values.OPERATOR_CREDENTIAL_SHA256).toBe(lab.savedDigest())
})

it("reads the token from standard input or a file, and does not print a wrong one", async () => {
  const { own } = lab
  own.environment.CLOUDFLARE_API_TOKEN = undefined
  expect(await lab.refused()).toContain("expected an API token, found nothing")
  const wrong = await own.quorumbeat("witness deploy", `Bearer ${apiToken}\n`)
  expect(wrong).toEqual({ status: 2, output: expect.not.stringContaining(apiToken) })
  expect(await own.quorumbeat("witness deploy --token-file -", `${apiToken}\r\n`)).toMatchObject({
    status: 0,
  })
  writeFileSync(join(own.home, "token"), `${apiToken}\n`, { mode: 0o600 })
  await lab.deploy("--token-file token")
})

it("does not guess among accounts, on any page of the list", async () => {
  const { account } = lab.cloudflare
  account.accounts.unshift(
    ...Array.from({ length: 50 }, (_, n) => ({ id: String(n).padStart(32, "0"), name: "Other" })),
  )
  expect(await lab.refused()).toContain(`${accountId} (Example); name the account with --account`)
  await lab.deploy(`--account ${accountId}`)
  await lab.deploy()
})

it("creates a second witness only on request, and leaves other Workers alone", async () => {
  const { workers } = lab.cloudflare.account
  await lab.deploy()
  const first = lab.worker
  expect(await lab.refused("--name typo")).toContain(`the account has the witness ${first.name}`)
  expect(await lab.refused(`--new --name ${first.name}`)).toContain("leave out --new")
  workers.clear()
  expect(await lab.refused()).toContain(`this computer has deployed ${first.name}`)

  const shop = { ...first, bindings: [] }
  workers.set(first.name, first).set("quorumbeat-shop", shop)
  expect(await lab.refused("--name quorumbeat-shop --new --force")).toContain("is not a Quorumbeat witness")
  await lab.deploy("--new")
  expect(workers.size).toBe(3)
  expect(workers.get("quorumbeat-shop")).toBe(shop)
  expect(await lab.refused()).toContain("the account has several witnesses")
  first.migrationTag = "v2"
  expect(await lab.refused(`--name ${first.name} --force`)).toContain("unknown migration v2")
})

it("replaces the key only by the next key", async () => {
  const old = invitationIn(await lab.deploy()).publicKey
  const next = await keygen("--witness next.key")
  await keygen("--witness third.key")
  expect(await lab.refused("--key next.key --force")).toContain(`the witness has the key ${old}`)
  expect(invitationIn(await lab.deploy("--next-key next.key")).publicKey).toBe(next)
  expect(await lab.refused("--next-key third.key")).toContain(`a rotation to ${next} is in progress`)
  await lab.deploy("--unset WITNESS_KEY_NEXT")
  expect(lab.values).not.toHaveProperty("WITNESS_KEY_NEXT")

  await lab.deploy("--next-key next.key")
  expect(await lab.refused(`--key ${lab.own.home}/next.key`, lab.computer())).toContain(
    "cannot check whether",
  )
  lab.cloudflare.intercept = async (call, proceed) => (call.startsWith("DELETE") ? undefined : proceed())
  expect(await lab.own.quorumbeat("witness deploy --key next.key")).toMatchObject({ status: 1 })
  lab.cloudflare.intercept = (_, proceed) => proceed()
  expect(await lab.deploy("--key next.key")).toContain(`with the public key ${next}`)
  expect(lab.values).not.toHaveProperty("WITNESS_KEY_NEXT")
})

it("keeps registered clusters, and their key unless it is forced", async () => {
  const { own } = lab
  const { url, publicKey } = invitationIn(await lab.deploy())
  const witness = { url, public_key: publicKey }
  writeFileSync(join(own.home, "cluster.toml"), tomlOf(cluster(2, 1, { witness })))
  const credential = `.config/quorumbeat/cloudflare/${accountId}/${lab.worker.name}/operator.credential`
  const registered = await own.quorumbeat(
    `witness register --config cluster.toml --credential-file ${credential}`,
  )
  expect(registered.status, registered.output).toBe(0)
  const next = await keygen("--witness next.key")
  await lab.deploy("--next-key next.key")
  expect(await lab.refused("--key next.key")).toContain("the old key is still needed by")
  expect(await lab.deploy("--key next.key --force")).toContain(`with the public key ${next}`)
})

it.each([
  ["Ctrl-C", "\x03"],
  ["Ctrl-D", "\x04"],
])("%s at the prompt changes nothing", async (_, key) => {
  const { own } = lab
  own.environment.CLOUDFLARE_API_TOKEN = undefined
  const running = own.atTerminal("witness deploy")
  await waitFor({ what: "the prompt", limit: 60_000 }, () => own.output.includes("not shown") || undefined)
  own.running?.stdin?.write(key)
  expect(await running).toEqual({ status: 130, output: expect.stringContaining("nothing has changed") })
})

it("takes the credential on another computer, replaces a lost one, and sets receiver keys", async () => {
  await keygen("--credential first")
  const digest = await keygen("--credential second")
  await keygen("--receivers receivers")
  await lab.deploy("--credential-file first --receiver-key receivers")
  const { values } = lab
  expect(values.RECEIVER_KEY).toMatch(/^k1:/)
  const other = lab.computer()
  invitationIn(await lab.deploy(`--credential-file ${lab.own.home}/first`, other))
  expect(await lab.own.quorumbeat("witness deploy --credential-file second")).toEqual({
    status: 1,
    output: expect.stringContaining("refuses this operator credential"),
  })
  expect(lab.savedDigest()).toBe(values.OPERATOR_CREDENTIAL_SHA256)
  await lab.deploy("--credential-file second --replace-credential")
  expect(lab.values).toEqual({ ...values, OPERATOR_CREDENTIAL_SHA256: digest })
  expect(lab.savedDigest()).toBe(digest)
})

it("serves a domain as wrangler does, and does not enable workers.dev beside it", async () => {
  expect(invitationIn(await lab.deploy("--domain w.example.com")).url).toBe("https://w.example.com")
  const repeated = await lab.deploy()
  expect(invitationIn(repeated).url).toBe("https://w.example.com")
  expect(repeated).toMatch(/from an earlier deployment.*--unset PUBLIC_URL/)
  const { worker } = lab
  expect(worker.isOnWorkersDev).toBe(false)
  worker.bindings = worker.bindings.filter(({ name }) => name !== "PUBLIC_URL")
  expect(await lab.refused()).toContain("is not served at workers.dev")

  const record = `PUT A/scripts/${worker.name}/domains/records`
  expect(lab.cloudflare.calls.splice(0)).toContain(record)
  lab.cloudflare.account.workers.clear()
  const assets = join(lab.workplace.program, "../dashboard")
  const words = ["deploy", "--name", worker.name, "--assets", assets, "--domain", "w.example.com"]
  const { status, output } = await lab.own.wrangler(words)
  expect(status, output).toBe(0)
  expect(lab.cloudflare.calls).toContain(record)
  expect(lab.worker.domains).toEqual(worker.domains)
})

it("fails if another witness answers at the address", async () => {
  const other = invitationIn(await lab.deploy("--name one")).url
  await lab.deploy("--name two --new")
  for (const options of [` --set PUBLIC_URL=${other}`, ""])
    expect(await lab.own.quorumbeat(`witness deploy --name two --timeout 1${options}`)).toEqual({
      status: 1,
      output: expect.stringContaining(`${other} has the key`),
    })
  await lab.deploy("--name two --unset PUBLIC_URL")
})

it.each([
  ["--set WITNESS_KEY=x", "--set WITNESS_KEY: expected one of"],
  ["--unset WITNESS_KEY", "--unset WITNESS_KEY: expected one of"],
  ["--set JURISDICTION=mars", "expected one of eu"],
  ["--set PUBLIC_URL=http://w.example.com", "expected an address"],
  ["--name ../x", "lower-case letters"],
  ["--replace-credential", "needs --credential-file"],
])("%s is refused before any call", async (options, message) => {
  expect(await lab.refused(options)).toContain(message)
  expect(lab.cloudflare.calls).toEqual([])
})
