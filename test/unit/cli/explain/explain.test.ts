import { chmodSync, mkdtempSync, readFileSync, rmdirSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { describe, expect, it, onTestFinished, vi } from "vitest"
import { explain, explanationOf } from "../../../../node-agent/cli/explain/explain.ts"
import { rules } from "../../../../node-agent/cli/explain/rules.ts"
import { refusals } from "../../../../node-agent/status/verdict/advice/witness-reasons.ts"
import { requestReasons } from "../../../../worker/common/errors.ts"

async function explained(...words: readonly string[]): Promise<string> {
  const write = vi.spyOn(process.stdout, "write").mockReturnValue(true)
  try {
    expect(await explain.run(words)).toBe(0)
    return write.mock.calls.map(([text]) => String(text)).join("")
  } finally {
    write.mockRestore()
  }
}

describe("quorumbeat explain", () => {
  it.each([
    [["refused:unknown-cluster"], "quorumbeat witness register"],
    [["cloudflare-quota"], "00:00 UTC"],
    [["proxy-password"], "USER:PASSWORD"],
    [["http-429"], "instead of the witness"],
    [["network-eperm"], "system error"],
    [["first-contact"], "quorumbeat witness accept"],
    [["configuration-newer"], "quorumbeat witness register"],
    [["dropped", "forged"], "Compare the ring keys"],
    [["dropped forged"], "Compare the ring keys"],
    [["stale-incarnation"], "correct its clock, stop its agent, remove its state.json"],
    [["refused:counter-not-rising"], "quorumbeat witness reclaim --yes"],
    [["set-back:voice:berlin"], "older lease state"],
    [["no", "mandate"], "Another site holds the service's ticket"],
    [["in maintenance"], "quorumbeat maintenance off"],
    [["blocked"], "quorumbeat fence confirm"],
    [["gather"], "the members of the ring"],
    [["no-carrier"], "Check the cable"],
    [["no-interface"], "`device`"],
    [["node-down"], "A node is down."],
    [["TOTEM: Retransmit timeout"], "quorumbeat ping --all"],
    [["Token Not Received"], "ring-lease-lapsed"],
    ["[TOTEM ] Token has not been received in 750 ms".split(" "), "quorumbeat doctor"],
    [["FAILED", "TO", "RECEIVE"], "MTU"],
    [["Token lost"], "gather"],
    [["A processor failed, forming new configuration."], "gather"],
    [["Dual-primary detected"], "dual-active"],
    [["Node a2: UNCLEAN (offline)"], "quorumbeat fence confirm"],
    [["OFFLINE"], "systemctl start quorumbeat"],
    [["Expected votes"], "quorumbeat status --all"],
    [["Highest expected"], "quorumbeat status --all"],
  ])("%s", async (words, text) => {
    expect(await explained(...words)).toContain(text)
  })

  it("gives every meaning of a word", async () => {
    const text = await explained("unknown-key")
    expect(text).toContain("The witness does not know the key of this node.")
    expect(text).toContain("encrypted with a ring key that this node does not have")
  })

  it("knows every reason_code in the manual", async () => {
    const manual = readFileSync(new URL("../../../../docs/reference/status.md", import.meta.url), "utf8")
    const [, table = ""] = /\| `reason_code` \|.*\n([\s\S]*?)\n\n/.exec(manual) ?? []
    const codes = table.split("\n").flatMap((row) => row.split("|")[1]?.match(/(?<=`)[a-z-]+(?=`)/g) ?? [])
    expect(codes).toContain("needs-confirmation")
    for (const code of codes) expect(await explained(code)).toContain(`${code} (`)
  })

  it("lists all reasons without one", async () => {
    const text = await explained()
    for (const reason of ["forged", "no-gate", "unknown-cluster", "service-down", "record-outdated"])
      expect(text).toContain(`\n  ${reason}: `)
  })

  it.each([
    ["frged", 'there is no service or reason "frged"; did you mean forged?'],
    ["toString", 'there is no service or reason "tostring"; `quorumbeat status` lists'],
    ["a1", 'there is no service or reason "a1"'],
  ])("names what is near to an unknown reason: %s", (word, message) => {
    expect(() => explanationOf([word])).toThrow(message)
  })

  it.each([
    ["wbe", "did you mean web?"],
    ["a2", "a2 is a node"],
    ["a7", "`quorumbeat status` lists the services"],
  ])("knows the names of the cluster: %s", (word, message) => {
    const cluster = { nodes: [{ name: "a2" }], services: [{ name: "db" }, { name: "web" }] }
    expect(() => explanationOf([word], cluster)).toThrow(message)
  })

  it("does not deny a service when no agent answers", async () => {
    await expect(explain.run(["frged", "--runtime-dir", "/nowhere"])).rejects.toMatchObject({
      status: 1,
      message: expect.stringMatching(/^cannot tell whether "frged" is a service: .*did you mean forged\?$/s),
    })
  })

  it("tells a user who may not query the agent to use sudo, and still explains terms", async () => {
    const directory = mkdtempSync(join(tmpdir(), "explain-"))
    chmodSync(directory, 0)
    // Root may open any directory.
    const isRoot = process.geteuid?.() === 0
    onTestFinished(() => {
      if (isRoot) process.seteuid?.(0)
      rmdirSync(directory)
    })
    if (isRoot) process.seteuid?.(65_534)
    await expect(explain.run(["web", "--runtime-dir", directory])).rejects.toMatchObject({
      status: 3,
      message: expect.stringMatching(/^cannot tell whether "web" is a service: .*sudo/),
    })
    expect(await explained("gate", "--runtime-dir", directory)).toContain("nftables")
  })

  it.each(["LC1", "[LC1]", "lc1", "LC1.2"])("explains the rule %s", async (word) => {
    expect(await explained(word)).toContain("with the next version")
  })

  it("knows the chapter of every rule, and has no rule that the specification lacks", () => {
    const spec = readFileSync(new URL("../../../../protocol/SPEC.md", import.meta.url), "utf8")
    const ids = spec.match(/(?<=^- \*\*)[A-Z]+\d+(?=\*\*)/gm) ?? []
    expect(ids).toEqual(expect.arrayContaining(Object.keys(rules)))
    for (const id of ids) expect(explanationOf([id]).join()).toContain(`${id} (rule)`)
  })
})

it("the witness's refusals are its own words", () => {
  expect(Object.keys(refusals).filter((reason) => !requestReasons.some((each) => each === reason))).toEqual(
    [],
  )
  // The witness refuses a document for each of these.
  const documents = requestReasons.slice(0, requestReasons.indexOf("not-found"))
  expect(documents.filter((reason) => !Object.hasOwn(refusals, reason))).toEqual([])
})
