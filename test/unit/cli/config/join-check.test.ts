// [LC25] What `quorumbeat join` finds out about this machine, and says, before the cluster changes.
import { expect, onTestFinished, test, vi } from "vitest"
import { newClusterText, withNode } from "../../../../node-agent/cli/config/text/cluster-text.ts"
import { withService } from "../../../../node-agent/cli/config/text/service-text.ts"
import { agreeTo, fitnessFor } from "../../../../node-agent/cli/joining/fitness.ts"
import { readConfigText, sha256Hex } from "../../../../node-agent/host/files/toml-file.ts"
import { lineText, print, withHeadlines } from "../../../../node-agent/host/output.ts"
import { accepted, key } from "../../../support/config-builder.ts"

const read = (text: string) => accepted(readConfigText(text, sha256Hex))
const node = (id: number) => ({
  name: `n${id}`,
  site: "a",
  links: [`10.0.0.${id}`],
  wan: undefined,
  publicKey: key(id),
})
const witness = { url: "https://witness.example", publicKey: key(9) }
const one = newClusterText({ name: "c", node: node(1), witness, address: undefined })
const two = withNode(one, read(one), node(2), 2)

function pairWith(proof: string, program = "/bin/true"): string {
  const resources = [{ kind: "command", name: "job", start: [program], stop: [program], monitor: [program] }]
  return withService(
    two,
    {
      name: "web",
      keys: { proof, self_lease_margin_ms: proof === "self-lease" ? 50 : undefined },
      resources,
    },
    3,
  )
}

function third(before: string, down: readonly string[] = []) {
  const after = withNode(before, read(before), { ...node(3), acceptsWatchdog: true }, 4)
  return fitnessFor({ before, after, down }, "n3")
}

test("a node without a fence device costs the automatic failover, and a missing fence agent is named", async () => {
  const fence =
    '[[fence]]\nname = "pdu"\nagent = "fence_missing"\nnodes = ["n1", "n2"]\nplugs = { n1 = "1", n2 = "2" }\n'
  const fitness = await third(`${pairWith("operator")}\n${fence}`)
  expect(fitness?.losses).toEqual([
    { warning: expect.stringContaining("loses the automatic failover of web") },
  ])
  expect(fitness?.lines.map(lineText).join("\n")).toMatch(/warning: on n3: fence device pdu: .*fence_missing/)
  expect(fitness).toMatchObject({ isDoubtful: true, risk: undefined })
})

test("a missing program is named, and so is a node that is down", async () => {
  const fitness = await third(pairWith("self-lease", "/nowhere/job"), ["n2"])
  expect(fitness?.lines.map(lineText).join("\n")).toMatch(
    /on n3: service web.*nowhere.*NOT SURVIVED while n2 is down/s,
  )
  expect(fitness?.isDoubtful).toBe(true)
})

test("a machine that can run everything passes", async () => {
  const fitness = await third(pairWith("self-lease"))
  expect(fitness).toMatchObject({ losses: [], isDoubtful: false })
  expect(fitness?.lines[0]).toMatch(/^machine +ok: it can run web$/)
})

test("[WD5] the node gets a watchdog like the others, but only with consent", () => {
  const before = pairWith("watchdog")
  const { nodes } = read(withNode(before, read(before), { ...node(3), acceptsWatchdog: true }, 4))
  expect(nodes[2]?.watchdog).toEqual(nodes[0]?.watchdog)
  expect(readConfigText(withNode(before, read(before), node(3), 4), sha256Hex).kind).toBe("error")
})

test("headlines come before the lines of the checks, which are also printed after a failure", async () => {
  const write = vi.spyOn(process.stdout, "write").mockReturnValue(true)
  onTestFinished(() => write.mockRestore())
  await withHeadlines(
    async () => print("ok"),
    () => ["lost"],
  )
  const failing = async () => {
    print("before")
    throw new Error("no")
  }
  await expect(withHeadlines(failing, () => ["never"])).rejects.toThrow("no")
  expect(write.mock.calls.join("")).toBe("lost\nok\nbefore\n")
})

test("units that start at boot are disabled with --yes, and a script without it only gets the warning", async () => {
  const enabled = [{ node: "n3", unit: "nginx.service" }]
  const fitness = { losses: [], lines: [], isDoubtful: false, risk: undefined, enabled }
  expect(await agreeTo(fitness, true)).toEqual(enabled)
  expect(await agreeTo(fitness, false)).toEqual([])
})

test("[WD1] a watchdog that a new service brings is long enough for a long ring lease", () => {
  const relaxed = `profile = "relaxed"\n${two.replaceAll(/^(profile|mandate_ttl_ms) = .*\n/gm, "")}`
  const service = { name: "web", keys: { proof: "watchdog" }, resources: [] }
  const { nodes } = read(withService(relaxed, service, 3, read(relaxed).timings.lease))
  expect(nodes.map(({ watchdog }) => watchdog?.timeout)).toEqual([6_000, 6_000])
})
