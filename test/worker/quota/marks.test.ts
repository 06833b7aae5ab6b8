/** High-water marks at the witness (SPEC W29). It cannot open them, so any text will do. */
import { evictDurableObject } from "cloudflare:test"
import { afterEach, beforeEach, expect, it, vi } from "vitest"
import { envelopeCharactersMax, listCharactersMax, listPartsMax } from "../../../protocol/witness/envelope.ts"
import { readRecord } from "../stored.ts"
import { endClusters, type TestCluster } from "../witness-client.ts"
import { healthyCluster, minute } from "./visitors.ts"

let cluster: TestCluster

beforeEach(async () => {
  vi.useFakeTimers({ toFake: ["Date"], now: Date.UTC(2040, 5, 1, 1) })
  vi.spyOn(globalThis, "fetch").mockImplementation(async () => new Response("{}", { status: 202 }))
  ;({ cluster } = await healthyCluster())
})
afterEach(async () => {
  vi.restoreAllMocks()
  await endClusters()
  vi.useRealTimers()
})

async function post(
  base: number,
  text: string,
  after: number = minute,
): Promise<readonly string[] | undefined> {
  vi.setSystemTime(Date.now() + after)
  await evictDurableObject(cluster.stub)
  return (await cluster.node(1).post([], { marks: { base, text } })).marks?.map((each) => each.text)
}

it("[W29] a site's marks are written once a minute", async () => {
  expect(await post(0, "first")).toEqual(["first"])
  const { revision } = await readRecord(cluster)
  expect(await post(1, "second", 1_000)).toEqual(["first"])
  expect((await readRecord(cluster)).revision).toBe(revision)
  expect(await post(1, "second")).toEqual(["second"])
})

it("[W29] a post replaces only the marks that its sender has read", async () => {
  await post(0, "high")
  expect(await post(0, "low")).toEqual(["high", "low"])
  expect(await post(7, "read elsewhere")).toEqual(["high", "low"])
  expect(await post(2, "merged")).toEqual(["merged"])
})

it("[W29] marks that are too long are dropped, and the post is answered", async () => {
  await post(0, "first")
  expect(await post(1, "x".repeat(envelopeCharactersMax + 1))).toEqual(["first"])
})

it("[W29] the parts of a long list are stored together, or not at all", async () => {
  const full = Array.from({ length: listPartsMax }, (_, part) =>
    String(part).repeat(listCharactersMax / listPartsMax),
  )
  const stored = async (base: number, parts: readonly string[]) =>
    (await cluster.node(1).post([], { orders: { base, parts } })).orders?.map((each) => each.text)
  expect(await stored(0, ["first"])).toEqual(["first"])
  expect(await stored(0, full), "no room beside a list that its sender has not read").toEqual(["first"])
  expect(await stored(1, [...full, "one too many"])).toEqual(["first"])
  expect(await stored(1, [])).toEqual(["first"])
  expect(await stored(1, full)).toEqual(full)
  expect(await stored(1 + listPartsMax, ["merged"])).toEqual(["merged"])
})

it("[OR3] orders are written at once, and apart from the marks", async () => {
  await post(0, "marks")
  await cluster.node(1).post([], { orders: { base: 0, text: "stop" } })
  await cluster.node(1).post([], { orders: { base: 1, text: "start" } })
  await evictDurableObject(cluster.stub)
  expect(await cluster.node(1).post([])).toMatchObject({
    marks: [{ version: 1, text: "marks" }],
    orders: [{ version: 2, text: "start" }],
  })
})
