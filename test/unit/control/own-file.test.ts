import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import { OwnFile } from "../../../node-agent/control/own-file.ts"
import { readConfigText, sha256Hex } from "../../../node-agent/host/files/toml-file.ts"
import { accepted, key } from "../../support/config-builder.ts"
import { temporaryDirectory } from "./fixtures.ts"

const text = (version: number, lease = 400) => `cluster = "lab"
version = ${version}
timings = { lease_ms = ${lease} }
site = [{ name = "a" }]
node = [{ id = 1, name = "a1", site = "a", links = ["10.0.0.1"], public_key = "${key(1)}" }]
`
const running = (file: string) => ({ config: accepted(readConfigText(file, sha256Hex)), text: file })

function watched() {
  const path = join(temporaryDirectory(), "cluster.toml")
  const reports: (readonly string[])[] = []
  writeFileSync(path, text(1))
  const file = new OwnFile(path, running(text(1)), (differences) => reports.push(differences))
  const look = () => {
    file.check()
    file.check()
  }
  return { path, file, reports, look }
}

describe("[LC11] the file of a node", () => {
  it("is compared after a change, and again once a live change replaced it", () => {
    const { path, file, reports, look } = watched()
    look()
    expect(reports).toEqual([])
    writeFileSync(path, text(2, 500))
    look()
    expect(reports).toEqual([["timings: lease_ms 500 in the file, 400 in the cluster"]])
    file.configure(running(text(2, 500)))
    look()
    expect(reports.slice(1)).toEqual([[]])
  })

  it("may have other comments", () => {
    const { path, reports, look } = watched()
    writeFileSync(path, `# edited\n${text(1)}`)
    look()
    expect(reports).toEqual([])
  })

  it("is named if the agent would not start with it", () => {
    const { path, reports, look } = watched()
    writeFileSync(path, "cluster = ")
    look()
    rmSync(path)
    look()
    expect(reports.map(([first]) => first)).toEqual([
      expect.stringContaining("would not start with it"),
      expect.stringContaining("no such file"),
    ])
  })
})
