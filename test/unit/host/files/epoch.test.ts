import { existsSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import { recordEpoch } from "../../../../node-agent/host/files/epoch.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

describe("[H14] an epoch file", () => {
  it("allows the same and higher epochs, and records them before they act", () => {
    const path = join(temporaryDirectory(), "epoch")
    for (const epoch of ["1.0.1.5", "1.0.1.5", "1.0.1.12", "2.0.0.1", "10.0.0.0"]) {
      expect(recordEpoch(path, epoch)).toEqual({ kind: "recorded" })
      expect(readFileSync(path, "utf8")).toBe(`${epoch}\n`)
    }
  })

  it("refuses lower ones, compared number by number, and names the recorded one", () => {
    const path = join(temporaryDirectory(), "epoch")
    recordEpoch(path, "2.0.9.1")
    for (const epoch of ["1.99.99.99", "2.0.9.0", "2.0.8.77", "0"])
      expect(recordEpoch(path, epoch)).toEqual({ kind: "over", recorded: "2.0.9.1" })
    expect(readFileSync(path, "utf8")).toBe("2.0.9.1\n")
  })

  it.each(["", "two", "1.2.3\n4", "-1", "1..2"])("with the content %j allows no epoch", (content) => {
    const path = join(temporaryDirectory(), "epoch")
    writeFileSync(path, content)
    expect(recordEpoch(path, "9.9.9.9")).toEqual({
      kind: "failed",
      reason: `${path} does not contain an epoch`,
    })
    expect(readFileSync(path, "utf8")).toBe(content)
  })

  it.each(["", "1.a", "1.", "-1.2", "1 2"])("refuses %j as an epoch", (epoch) => {
    const path = join(temporaryDirectory(), "epoch")
    expect(recordEpoch(path, epoch)).toEqual({ kind: "failed", reason: `\`${epoch}\` is not an epoch` })
    expect(existsSync(path)).toBe(false)
  })

  it("that cannot be written allows no epoch", () => {
    const outcome = recordEpoch(join(temporaryDirectory(), "nowhere", "epoch"), "1")
    expect(outcome.kind).toBe("failed")
  })
})
