import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import { qnetd } from "../../../node-agent/cli/qnetd/qnetd.ts"
import { temporaryDirectory } from "../host/fixtures.ts"

const corosync = `totem {
  cluster_name: office
}
nodelist {
  node {
    nodeid: 1
  }
  node {
    nodeid: 2
  }
}
quorum {
  provider: corosync_votequorum
}
`

describe("quorumbeat qnetd", () => {
  it.each<[readonly string[], string]>([
    [["register"], "--url is missing"],
    [
      ["register", "--url", "http://witness.example", "--credential-file", "none"],
      "--url http://witness.example: expected an https:// address",
    ],
    [["device"], "ACTION is missing (expected add, update or remove)"],
    [["device", "change"], "unknown action `change` (expected add, update or remove)"],
    [["device", "add", "--algorithm", "test"], "--algorithm test: expected ffsplit or lms"],
    [["device", "update", "--algorithm", "ffsplit"], "unknown option `--algorithm`"],
    [["install"], "TOKEN is missing"],
    [["install", "TOKEN"], "a token begins with qbq1"],
    [["--config-dir", "/nonexistent"], "/nonexistent: no cluster file found"],
    [["start"], "unknown action `start`"],
  ])("%j is wrong use", async (parameters, message) => {
    await expect(qnetd.run(parameters)).rejects.toMatchObject({
      status: 2,
      message: expect.stringContaining(message),
    })
  })

  it("adds the device to a file and removes it", async () => {
    const file = join(temporaryDirectory(), "corosync.conf")
    writeFileSync(file, corosync)
    expect(await qnetd.run(["device", "add", "--corosync-conf", file])).toBe(0)
    expect(readFileSync(file, "utf8")).toContain("host: 127.0.0.1")
    await expect(qnetd.run(["device", "add", "--corosync-conf", file])).rejects.toMatchObject({ status: 1 })
    expect(await qnetd.run(["device", "remove", "--corosync-conf", file])).toBe(0)
    expect(readFileSync(file, "utf8")).toBe(corosync)
  })
})
