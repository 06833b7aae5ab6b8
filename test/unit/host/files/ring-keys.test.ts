import { chmodSync, mkdirSync, readdirSync, readFileSync, rmdirSync, statSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import { type RingKey, ringKeyName } from "../../../../node-agent/host/files/cryptography.ts"
import { createRingKey } from "../../../../node-agent/host/files/key.ts"
import {
  readRingKeys,
  removePreviousKey,
  useNextKey,
  writeNextKey,
} from "../../../../node-agent/host/files/ring-keys.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

const next: RingKey = { id: 2, bytes: new Uint8Array(32).fill(2) }

function made(): { readonly file: string; readonly files: () => readonly string[] } {
  const folder = temporaryDirectory()
  const file = join(folder, "ring.key")
  createRingKey(file, 1)
  return { file, files: () => readdirSync(folder) }
}

/** The step, and the ids of the keys with the one that seals first. */
function stateOf(...files: readonly string[]) {
  const read = readRingKeys(files)
  if (read.kind === "error") return read.error
  return { step: read.value.rotating?.keys.kind, ids: read.value.keys.map(({ id }) => id) }
}

describe("[KR7] the key files", () => {
  it("hold both keys until the last step, with the mode of the first one", async () => {
    const { file, files } = made()
    chmodSync(file, 0o600)
    expect(stateOf(file)).toEqual({ step: "settled", ids: [1] })
    await writeNextKey(file, next)
    expect(stateOf(file)).toEqual({ step: "accepting", ids: [1, 2] })
    expect(statSync(`${file}.next`).mode & 0o777).toBe(0o600)
    await useNextKey(file)
    expect(stateOf(file)).toEqual({ step: "sending", ids: [2, 1] })
    await removePreviousKey(file)
    expect(stateOf(file)).toEqual({ step: "settled", ids: [2] })
    expect(files()).toEqual(["ring.key"])
  })

  it("are in order after a step that was interrupted, and the step can be repeated", async () => {
    const { file, files } = made()
    await writeNextKey(file, next)
    // The old key has already been renamed, and the new key has not.
    writeFileSync(`${file}.previous`, readFileSync(file), { mode: 0o400 })
    expect(stateOf(file)).toEqual({ step: "accepting", ids: [1, 2] })
    await useNextKey(file)
    expect(stateOf(file)).toEqual({ step: "sending", ids: [2, 1] })
    expect(files().toSorted()).toEqual(["ring.key", "ring.key.previous"])
  })

  it("lose nothing when a new key cannot be written", async () => {
    const { file } = made()
    const before = readFileSync(file, "utf8")
    mkdirSync(`${file}.next`)
    await expect(writeNextKey(file, next)).rejects.toThrow("ring.key.next")
    rmdirSync(`${file}.next`)
    expect(readFileSync(file, "utf8")).toBe(before)
    expect(stateOf(file)).toEqual({ step: "settled", ids: [1] })
  })

  it("name the file that cannot be used", async () => {
    const { file } = made()
    await writeNextKey(file, next)
    chmodSync(`${file}.next`, 0o644)
    expect(stateOf(file)).toContain(`run \`chmod 0400 ${file}.next\``)
  })

  it("[K7] that an operator names one by one are changed by restarts alone", () => {
    const { file } = made()
    createRingKey(`${file}2`, 2)
    createRingKey(`${file}1`, 1)
    expect(stateOf(`${file}2`, file)).toEqual({ step: undefined, ids: [2, 1] })
    expect(stateOf(file, `${file}1`)).toContain("has the same id as another ring key (1)")
  })
})

it("the name of a key has its id, and differs for two keys with one id", () => {
  const other = { id: 2, bytes: new Uint8Array(32).fill(3) }
  expect(ringKeyName(next)).toMatch(/^2\.[0-9a-f]{12}$/)
  expect(ringKeyName(other)).not.toBe(ringKeyName(next))
})
