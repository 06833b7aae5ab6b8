// A program whose author only has the OpenAPI document: the client is generated from it and talks to a real witness.

import { execFile } from "node:child_process"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { promisify } from "node:util"
import { build } from "esbuild"
import { afterAll, describe, expect, it } from "vitest"
import { waitFor } from "../../support/cluster/waiting.ts"
import { AnsweringServer } from "../../support/receivers/answering-server.ts"
import { useAlertLab } from "../alerts/alert-lab.ts"

const root = join(import.meta.dirname, "../../..")
const timeout = 40_000

/** The parts of the generated client that the test uses: one function for each operation, and its settings. */
interface Client {
  readonly OpenAPI: { BASE: string; TOKEN: string }
  readonly ApiError: new (...parameters: never) => Error & { readonly status: number; readonly body: unknown }
  readonly DefaultService: Readonly<Record<string, (parameters: object) => Promise<Answer>>>
}

interface Answer {
  readonly id: string
  readonly state: string
  readonly credential: string
  readonly acknowledged_by: string
  readonly next?: string
  readonly incidents: readonly Answer[]
  readonly silences: readonly Answer[]
  readonly deliveries: readonly { readonly action: string; readonly state: string }[]
  readonly history: readonly { readonly text: string }[]
}

describe("a client generated from the document", () => {
  const lab = useAlertLab("generated-client")
  const server = new AnsweringServer({ pager: (response) => response.writeHead(202).end("{}") })
  afterAll(() => server.close())

  it("takes an incident through its whole life", { timeout: 180_000 }, async () => {
    await lab.startWitness()
    const { witnessUrl, credentialFile } = lab.cluster.layout
    const { OpenAPI, ApiError, DefaultService: api } = await generatedClient(lab.directory)
    OpenAPI.BASE = witnessUrl
    OpenAPI.TOKEN = readFileSync(credentialFile, "utf8").trim()
    const cluster = "generated-client"
    const ask = (operation: string, parameters: object = {}): Promise<Answer> => {
      const call = api[operation]
      if (call === undefined) throw new Error(`the client has no ${operation}, only ${Object.keys(api)}`)
      return call({ cluster, ...parameters })
    }

    const url = `http://127.0.0.1:${await server.listen()}/pager`
    const receiver = `[[receiver]]\nname = "pager"\nkind = "webhook"\nurl = "${url}"\nsecret = "${lab.cluster.receiver.secret}"\n`
    await ask("replaceRules", { requestBody: `group_wait = "0s"\n${receiver}` })
    const { credential } = await ask("createCredential", { requestBody: { name: "shift", scope: "operate" } })
    OpenAPI.TOKEN = credential

    await lab.report("service-failed", "pump")
    const [incident] = (await ask("listIncidents", { state: "live", limit: 10 })).incidents
    expect(incident).toMatchObject({ state: "open", kind: "service-failed" })
    const id = incident?.id ?? ""
    const deliveries = async (): Promise<readonly string[]> =>
      (await ask("getIncident", { incident: id })).deliveries
        .filter(({ state }) => state === "delivered")
        .map(({ action }) => action)
    const reported = (action: string) =>
      waitFor({ what: `${action} is delivered`, limit: timeout }, async () =>
        (await deliveries()).includes(action) ? true : undefined,
      )
    await reported("trigger")
    const requestBody = { by: "ann" }
    const acknowledged = await ask("acknowledgeIncident", { incident: id, requestBody })
    expect(acknowledged).toMatchObject({ state: "acknowledged", acknowledged_by: "ann" })
    await ask("resolveIncident", { incident: id, requestBody })
    await reported("resolve")
    const { state, history } = await ask("getIncident", { incident: id })
    expect(state).toBe("resolved")
    expect(JSON.stringify(history)).toContain("resolved by ann")
    expect((await ask("listIncidents", { state: "live" })).incidents).toEqual([])

    const again = await ask("resolveIncident", { incident: id, requestBody }).catch((error: unknown) => error)
    expect(again).toBeInstanceOf(ApiError)
    expect(again).toMatchObject({ status: 409, body: { error: { reason: "incident-not-open" } } })
  })
})

/** Generates the client, checks its types and loads it. */
async function generatedClient(directory: string): Promise<Client> {
  const [source, bundle] = [join(directory, "client"), join(directory, "client.mjs")]
  const run = promisify(execFile)
  const bin = join(root, "node_modules/.bin")
  await run(join(bin, "openapi"), [
    ...["--input", join(root, "worker/openapi.json"), "--output", source],
    ...["--client", "fetch", "--useOptions", "--useUnionTypes"],
  ])
  const options = { strict: true, noEmit: true, lib: ["es2024", "dom"], target: "es2024", types: [] }
  const modules = { module: "esnext", moduleResolution: "bundler", skipLibCheck: true }
  writeFileSync(
    join(source, "tsconfig.json"),
    JSON.stringify({ compilerOptions: { ...options, ...modules } }),
  )
  await run(join(bin, "tsc"), ["-p", source])
  await build({ entryPoints: [join(source, "index.ts")], outfile: bundle, bundle: true, format: "esm" })
  return import(bundle)
}
