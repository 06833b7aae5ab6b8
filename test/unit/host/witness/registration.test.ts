import { createServer, type RequestListener } from "node:http"
import type { AddressInfo } from "node:net"
import { json } from "node:stream/consumers"
import { expect, test } from "vitest"
import { packedOutline } from "../../../../node-agent/host/witness/outline.ts"
import { placeNote, registerCluster } from "../../../../node-agent/host/witness/registration.ts"
import { registrationOf } from "../../../../protocol/configuration/registration.ts"
import { readRegistered } from "../../../../worker/http/dashboard/configuration.ts"
import { parseConfiguration } from "../../../../worker/portable/arbiter/configuration.ts"
import { accepted, oneSite, parse, service, witness } from "../../../support/config-builder.ts"
import { configOf } from "../../../support/layouts.ts"

async function registeredAt(answer: RequestListener, config = configOf("1x2")) {
  const server = createServer(answer)
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const outcome = await registerCluster({ url, credential: "worthless" }, config)
  server.close()
  return outcome
}

test("a witness that moved to another URL is followed", async () => {
  const answer = await registeredAt((request, response) => {
    if (request.url?.startsWith("/new/")) response.end("registered")
    else response.writeHead(307, { location: `/new${request.url}` }).end()
  })
  expect(answer).toEqual({ kind: "ok", value: "registered" })
})

test("a registration lets the witness simulate the cluster, without its commands", async () => {
  const secret = ["/usr/bin/start", "--password=hush"]
  const resource = [{ kind: "command", name: "d", start: secret, stop: secret, monitor: secret }]
  const config = accepted(
    parse({ ...oneSite(3), service: [service("pump", { proof: "operator", resource })] }),
  )
  let sent: unknown
  await registeredAt(async (request, response) => {
    sent = await json(request)
    response.end()
  }, config)
  const read = await readRegistered(sent as never)
  expect(read).toMatchObject({ checksum: config.checksum, services: [{ name: "pump" }] })
  expect(JSON.stringify([sent, read])).not.toContain("hush")
})

test("the simulated witness accepts the configuration of a live change", async () => {
  const simulated = packedOutline(accepted(parse({ ...oneSite(2), witness })))
  const read = await readRegistered({ simulated } as never)
  const registration = JSON.stringify(read && { ...registrationOf(read), preferred_nodes: [] })
  expect(parseConfiguration(registration)).toMatchObject({ kind: "ok" })
})

test("a refusal is reported with the witness's message", async () => {
  const message = "the credential is not valid for this cluster"
  const answer = await registeredAt((_, response) => {
    response.writeHead(403).end(JSON.stringify({ error: { reason: "credential-invalid", message } }))
  })
  expect(answer).toMatchObject({ kind: "error", error: expect.stringMatching(`: refused: ${message}$`) })
})

test.each([
  ["created near the operator", { created: true, near: "FRA" }, {}, "advice", "created near FRA"],
  [
    "elsewhere than asked",
    { created: false, location: "weur" },
    { location: "apac" },
    "advice",
    "witness move",
  ],
  ["in a jurisdiction of an older witness", { created: true }, { jurisdiction: "eu" }, "failed", "too old"],
])("the operator hears of a witness %s", (_, answer, wish, kind, text) => {
  expect(placeNote(JSON.stringify(answer), wish)).toMatchObject({ kind, text: expect.stringContaining(text) })
})

test.each([
  [
    { created: true, location: "weur", jurisdiction: "eu", near: "FRA" },
    { location: "weur", jurisdiction: "eu" },
  ],
  [{ created: false, near: "FRA" }, {}],
])("nothing is said about a witness where it should be", (answer, wish) => {
  expect(placeNote(JSON.stringify(answer), wish)).toBeUndefined()
  expect(placeNote("registered", wish)).toBeUndefined()
})
