import { mkdirSync, readdirSync, writeFileSync } from "node:fs"
import { userInfo } from "node:os"
import { join } from "node:path"
import { expect, it } from "vitest"
import { Notes } from "../../../../node-agent/resources/notes.ts"
import { keepWal, whatToKeep } from "../../../../node-agent/resources/postgresql/data/diverged.ts"
import type { Instance } from "../../../../node-agent/resources/postgresql/instance.ts"
import type { AskedServer } from "../../../../node-agent/resources/postgresql/standby/lineage.ts"
import { Work } from "../../../../node-agent/resources/postgresql/work.ts"
import { contextOf, signal } from "../../../support/driver-context.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

const diverged = { kind: "diverged", from: 1 } as const
const confused = { kind: "confused", from: 1 } as const
const tooOld = { kind: "too-old" } as const

it.each([
  ["a primary that waited for its successor", diverged, ["a2 0.0.4.7", "a3 0.0.4.7"], "journal"],
  ["a primary that was alone", diverged, [], "everything"],
  ["a primary that waited for another node", confused, ["a3 0.0.4.7"], "everything"],
  ["a primary with the same number of its timeline", confused, ["a2 0.0.4.7"], "journal"],
  ["a replica that received more", diverged, undefined, "journal"],
  ["a replica that was away for long", tooOld, undefined, "nothing"],
  ["a primary that was alone and away for long", tooOld, [], "everything"],
  ["a primary whose successor has everything", { kind: "contained" } as const, [], "nothing"],
])("%s", (_, relation, complete, kept) => {
  expect(whatToKeep(relation, "diverged-writes", complete, "a2")).toBe(kept)
  // Without the core's proof, having waited for the successor means nothing.
  expect(whatToKeep(relation, "all", complete, "a2"), "[I10]").toBe(
    relation.kind === "contained" ? "nothing" : "everything",
  )
})

it("[RS16] what cannot be kept takes no room, and neither does what an interrupted attempt has left", async () => {
  const directory = temporaryDirectory()
  const data = join(directory, "main")
  mkdirSync(join(data, "pg_wal"), { recursive: true })
  mkdirSync(join(`${data}.diverged`, "journal-earlier.part"), { recursive: true })
  writeFileSync(join(data, "pg_wal", "000000010000000000000001"), "journal")
  const { uid: user, gid: group, username: name } = userInfo()
  const instance = {
    data,
    owner: { user, group, name },
    installation: { program: String },
    options: { printed: () => undefined },
  } as unknown as Instance
  const server = {
    facts: { lineage: [{ timeline: 1, begin: 0, end: 48 }], segmentBytes: 16 },
  } as unknown as AskedServer
  const work = new Work(contextOf(directory), new Notes())
  await expect(keepWal(instance, server.facts, 16, work, signal)).rejects.toThrow("cp: ")
  expect(readdirSync(`${data}.diverged`)).toEqual([])
})
