import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { NodeRules } from "../../../node-agent/control/receivers/node-rules.ts"
import { ReceiverStore } from "../../../node-agent/control/receivers/store.ts"
import { parseReceiver, type Receiver } from "../../../node-agent/paging/page.ts"
import { clusterConfig, temporaryDirectory } from "./fixtures.ts"

function webhook(name: string, path = name): Receiver {
  const read = parseReceiver({ name, kind: "webhook", url: `http://127.0.0.1/${path}` }, "private-allowed")
  if (read.kind === "error") throw new Error(read.error.join())
  return read.value
}

it("[A30] changes on both sides of a split are all kept, also after a restart", async () => {
  const directory = temporaryDirectory()
  const left = new ReceiverStore(directory, "lab")
  const right = new ReceiverStore(temporaryDirectory(), "lab")
  await left.set("old", webhook("old"))
  await right.merge(left.text)
  await Promise.all([left.set("a", webhook("a")), right.set("b", webhook("b")), right.set("old", undefined)])
  await Promise.all([left.merge(right.text), right.merge(left.text)])
  expect(left.digest).toBe(right.digest)
  expect(new ReceiverStore(directory, "lab").receivers).toEqual([webhook("a"), webhook("b")])
  expect(new ReceiverStore(directory, "another").receivers).toEqual([])
})

const written = '[[receiver]]\nname = "ops"\nkind = "webhook"\nurl = "http://127.0.0.1/ops"\n'

it.each([
  ["the same destination is paged once", written, webhook("new", "ops"), ["ops"], ["ops"]],
  ["the same name hides neither", written, webhook("ops", "other"), ["ops", "webhook"], ["ops", "webhook"]],
  ["a broken file leaves the added one", "[[", webhook("new"), ["new"], ["new"]],
])("[A30] beside a hand-written file, %s", (_, text, receiver, paged, tested) => {
  const file = join(temporaryDirectory(), "alerts.toml")
  writeFileSync(file, text, { mode: 0o400 })
  const added = [receiver]
  const ignore = (): undefined => undefined
  const rules = new NodeRules({
    config: clusterConfig(),
    file,
    added: () => added,
    log: ignore,
    unusable: ignore,
  })
  expect(rules.current()?.receivers.map(({ name }) => name)).toEqual(paged)
  expect(rules.named(receiver.name).map(({ name }) => name)).toEqual(tested)
  expect(readFileSync(file, "utf8")).toBe(text)
})
