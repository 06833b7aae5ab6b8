/** What nodes leave at the witness is neither readable nor writable with a credential. */
import { expect, it } from "vitest"
import { incarnation, nodeId } from "../../../protocol/units.ts"
import { formatEnvelope } from "../../../protocol/witness/envelope.ts"
import { send, sendAsOperator, TestCluster } from "../witness-client.ts"

async function changed(): Promise<TestCluster> {
  const cluster = await TestCluster.create()
  const ring = { sequence: 1, representative: nodeId(1), incarnation: incarnation(1) }
  const text = JSON.stringify({ version: 2, checksum: "second" })
  await cluster.node(1).post()
  await cluster.node(1).post([], {
    view: { ring, members: [nodeId(1)] },
    registration: { text, document: "of-the-nodes", majorityAlone: true },
  })
  return cluster
}

const documentForNodes = async (cluster: TestCluster) =>
  (await cluster.node(2).post()).configuration?.document

it("[W27] gives a document to nodes only", async () => {
  const cluster = await changed()
  expect(await documentForNodes(cluster)).toBe("of-the-nodes")
  expect(await cluster.describe()).toMatchObject({ configuration: { version: 2, document: "" } })
  for (const path of ["", "/events", "/changes", "/metrics"])
    expect(await (await sendAsOperator(`/v1/clusters/${cluster.name}${path}`)).text()).not.toContain(
      "of-the-nodes",
    )
  expect(await cluster.stub.describe("live")).not.toContain("of-the-nodes")
})

it("[W27] stores no document of an operator", async () => {
  const cluster = await changed()
  expect((await cluster.configure({ version: 2, checksum: "second", document: "other" })).status).toBe(200)
  expect(await documentForNodes(cluster)).toBe("of-the-nodes")
  expect((await cluster.configure({ version: 3, document: "other" })).status).toBe(200)
  expect(await documentForNodes(cluster)).toBeUndefined()
})

it("[W19] takes the envelope of a version that an operator registered from a node", async () => {
  const cluster = await changed()
  await cluster.configure({ version: 3, checksum: "third" })
  const offer = async (checksum: string, document: string) => {
    const ring = { sequence: 2, representative: nodeId(1), incarnation: incarnation(1) }
    const registration = { text: JSON.stringify({ version: 3, checksum }), document, majorityAlone: true }
    return (await cluster.node(1).post([], { view: { ring, members: [nodeId(1)] }, registration }))
      .configuration
  }
  const envelope = formatEnvelope({ label: "1-0", sealed: "sealed" })
  const lacking = { version: 3, checksum: "third", undocumented: true }
  expect(await offer("other", envelope)).toEqual(lacking)
  expect(await offer("third", "in-clear")).toEqual(lacking)
  expect(await offer("third", envelope)).not.toHaveProperty("undocumented")
  expect(await documentForNodes(cluster)).toBe(envelope)
})

it.each(["read", "admin"])(
  "[W27] a credential of scope %s neither reads nor stores a document",
  async (scope) => {
    const cluster = await changed()
    const { credential } = await cluster.ask<{ credential: string }>("POST", "/credentials", {
      name: "a",
      scope,
    })
    const headers = { authorization: `Bearer ${credential}`, "content-type": "application/json" }
    const path = `/v1/clusters/${cluster.name}`
    expect(await (await send(path, { headers })).json()).toMatchObject({ configuration: { document: "" } })
    const body = JSON.stringify(cluster.configuration({ version: 2, checksum: "second", document: "other" }))
    expect((await send(path, { method: "PUT", headers, body })).ok).toBe(scope === "admin")
    expect(await documentForNodes(cluster)).toBe("of-the-nodes")
  },
)

it("[W27] audits the registrations of operators and nodes", async () => {
  const { changes } = await (await changed()).ask<{ changes: { by: string }[] }>("GET", "/changes")
  expect(changes.toSorted((a, b) => a.by.localeCompare(b.by))).toMatchObject([
    { by: expect.stringMatching(/^node \w*1$/), what: "register", subject: "version 2, checksum second" },
    { by: "operator", what: "register" },
  ])
})

it("[W27] keeps the outline of the registered configuration for its pages", async () => {
  const cluster = await changed()
  for (const checksum of ["second", "first"])
    await cluster.node(1).post([], { outline: { checksum, text: `outline-of-${checksum}` } })
  expect(await cluster.stub.describe("live")).toContain("outline-of-second")
  expect(await cluster.describe()).toMatchObject({ configuration: { simulated: "" } })
})
