// `quorumbeat witness deploy` against a mock of Cloudflare's API, which runs the uploaded Worker in real workerd.

import { readFileSync, statSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import packageJson from "../../../package.json" with { type: "json" }
import { accountId, apiToken, type MockWorker } from "../../support/cloudflare/account.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { cluster, tomlOf } from "../../support/configurations.ts"
import { DeploymentLab, invitationIn } from "./deployment.ts"

const lab = new DeploymentLab()

it("creates a witness in a new account, with a token that is typed and not shown", async () => {
  const { own, cloudflare } = lab
  cloudflare.account.subdomain = undefined
  own.environment.CLOUDFLARE_API_TOKEN = undefined
  const running = own.atTerminal("witness deploy --timeout 60")
  await waitFor({ what: "the prompt", limit: 60_000 }, () => own.output.includes("not shown") || undefined)
  own.running?.stdin?.write(`${apiToken}\r`)
  const { status, output } = await running
  expect(status, output).toBe(0)
  expect(output).toContain("https://dash.cloudflare.com/profile/api-tokens?permissionGroupKeys=%5B%7B%22key")

  const { name } = lab.worker
  expect(name).toMatch(/^quorumbeat-[0-9a-f]{24}$/)
  const url = `https://${name}.${cloudflare.account.subdomain}.workers.dev`
  const key = JSON.parse(lab.values.WITNESS_KEY ?? "")
  expect(invitationIn(output)).toMatchObject({ url, publicKey: key.x })
  expect(lab.values).toMatchObject({ PUBLIC_URL: url, OPERATOR_CREDENTIAL_SHA256: lab.savedDigest() })
  const folder = join(own.home, ".config/quorumbeat/cloudflare", accountId, name)
  const credential = readFileSync(join(folder, "operator.credential"), "utf8").trim()
  for (const secret of [apiToken, key.d, credential]) expect(output).not.toContain(secret)
  expect(statSync(join(folder, "witness.key")).mode & 0o777).toBe(0o400)

  own.environment.CLOUDFLARE_API_TOKEN = apiToken
  writeFileSync(
    join(own.home, "cluster.toml"),
    tomlOf(cluster(2, 1, { witness: { url, public_key: key.x } })),
  )
  const registered = await own.quorumbeat("witness register --config cluster.toml")
  expect(registered.status, registered.output).toBe(0)
  const upgraded = await lab.deploy()
  expect(upgraded, "a witness with a cluster issues no invitation").not.toContain("quorumbeat init")
  expect(upgraded).toContain("`quorumbeat witness invite`")
})

it("a second run keeps keys and settings, also on another computer, and never downgrades silently", async () => {
  expect(await lab.deploy("--set JURISDICTION=eu --set POSTS_PER_SECOND=9")).toMatch(
    /JURISDICTION is now eu\s+POSTS_PER_SECOND is now 9\s/,
  )
  const { POSTS_PER_SECOND, ...kept } = lab.values
  expect(POSTS_PER_SECOND).toBe("9")
  const unset = await lab.deploy("--unset POSTS_PER_SECOND")
  expect(unset).toContain("POSTS_PER_SECOND is now unset")
  expect(invitationIn(unset).url).toBe(kept.PUBLIC_URL)
  expect(await lab.deploy("", lab.computer())).toContain("does not have the operator credential")
  expect(lab.values).toEqual(kept)

  const { worker } = lab
  worker.bindings = worker.bindings.map((each) =>
    each.name === "QUORUMBEAT_VERSION" ? { ...each, text: "10.0.0" } : each,
  )
  expect(await lab.refused()).toContain(`runs 10.0.0, and this program is ${packageJson.version}`)
  await lab.deploy("--force")
  expect(lab.values).toEqual(kept)
})

it("sends what the pinned wrangler sends, and takes over the Worker that wrangler made", async () => {
  const { own, cloudflare } = lab
  const { workers } = cloudflare.account
  const changes = (): readonly string[] =>
    [...new Set(cloudflare.calls.splice(0))].filter((call) => !call.startsWith("GET"))
  const described = (worker: MockWorker) => {
    const { code_update_strategy, package_dependencies, ...metadata } =
      worker.metadata as typeof worker.metadata & Record<string, unknown>
    const own = ["WITNESS_KEY", "OPERATOR_CREDENTIAL_SHA256", "PUBLIC_URL"]
    const bindings = metadata.bindings.filter(({ name }) => !own.includes(name))
    return {
      ...metadata,
      main_module: undefined,
      bindings: bindings.toSorted((a, b) => a.name.localeCompare(b.name)),
      assets: { ...metadata.assets, jwt: undefined },
      files: Object.fromEntries(
        [...worker.assets].map(([path, file]) => [
          path,
          { type: file?.type, content: file?.content.toString() },
        ]),
      ),
      crons: worker.crons,
      isOnWorkersDev: worker.isOnWorkersDev,
    }
  }
  // This is `npm run deploy` after its build.
  const assets = join(lab.workplace.program, "../dashboard")
  const { status, output } = await own.wrangler(["deploy", "--assets", assets])
  expect(status, output).toBe(0)
  const wranglers = { calls: changes(), worker: described(lab.worker) }

  expect(invitationIn(await lab.deploy()).url).toBe("https://quorumbeat-witness.example.workers.dev")
  expect(lab.worker.metadata.migrations).toBeUndefined()

  workers.clear()
  cloudflare.account.files.clear()
  changes()
  await lab.deploy("--name quorumbeat-witness", lab.computer())
  expect({ calls: changes(), worker: described(lab.worker) }).toEqual(wranglers)
})

it("continues with the same name and keys if it is killed during the upload", async () => {
  const { own, cloudflare } = lab
  cloudflare.intercept = async (call, proceed) => {
    const response = await proceed()
    if (/^PUT A\/scripts\/[\w-]+$/.test(call)) own.running?.kill("SIGKILL")
    return response
  }
  expect((await own.quorumbeat("witness deploy")).status).toBeNull()
  const { values } = lab
  cloudflare.intercept = (_, proceed) => proceed()
  invitationIn(await lab.deploy())
  expect(lab.values).toEqual(values)
  expect(values.OPERATOR_CREDENTIAL_SHA256).toBe(lab.savedDigest())
})
