/** The decisions of the commands about mirrored directories. The nodes' answers are doubles. */

import { describe, expect, it, onTestFinished, vi } from "vitest"
import { refuseMirrorChanges } from "../../../node-agent/cli/config/mirror-changes.ts"
import { withNode } from "../../../node-agent/cli/config/text/cluster-text.ts"
import { withService } from "../../../node-agent/cli/config/text/service-text.ts"
import { findSelf } from "../../../node-agent/cli/config/this-node.ts"
import { readPlan } from "../../../node-agent/cli/operator/adding/plan.ts"
import { despiteRestart, failuresText } from "../../../node-agent/cli/operator/first-start.ts"
import type { AskMirror } from "../../../node-agent/cli/operator/mirror/ask.ts"
import { awaitSync } from "../../../node-agent/cli/operator/mirror/first-sync.ts"
import { leftoverLines } from "../../../node-agent/cli/operator/mirror/leftovers.ts"
import {
  existingMirror,
  type Mirror,
  planMirror,
  type Surroundings,
  type WantedMirror,
  withMirror,
} from "../../../node-agent/cli/operator/mirror/plan.ts"
import { removalPlan } from "../../../node-agent/cli/operator/removal-plan.ts"
import { MirrorMarks } from "../../../node-agent/cli/rehearse/mirror-mark.ts"
import { closedMirrorPort } from "../../../node-agent/control/firewall/mirror-port.ts"
import type { Packet } from "../../../node-agent/control/firewall/rules.ts"
import type { ReplicaStatus } from "../../../node-agent/core/service/replicas/status.ts"
import { readConfigText, sha256Hex } from "../../../node-agent/host/files/toml-file.ts"
import type { NewNode } from "../../../node-agent/host/joining/new-node.ts"
import { CommandFailure, exitStatus, failure } from "../../../node-agent/host/output.ts"
import { mirrorOf } from "../../../node-agent/resources/directory/mirror-of.ts"
import type { MirrorRequest } from "../../../node-agent/resources/directory/questions.ts"
import type { MachineSurvey, PathSurvey } from "../../../node-agent/resources/directory/survey.ts"
import { kinds } from "../../../node-agent/resources/kinds.ts"
import { configChange } from "../../../protocol/configuration/change/change.ts"
import { err, ok } from "../../../protocol/result.ts"
import { accepted, key } from "../../support/config-builder.ts"

const path = "/var/lib/mysql"
const wanted: WantedMirror = { name: "shop", paths: [path] }
const read = (text: string) => accepted(readConfigText(text, sha256Hex))

function fileOf(count: number): string {
  const nodes = Array.from({ length: count }, (_, index) => index + 1).map(
    (id) =>
      `[[node]]\nid = ${id}\nname = "a${id}"\nsite = "a"\nlinks = ["10.0.0.${id}"]\npublic_key = "${key(id)}"\n`,
  )
  return `cluster = "lab"\nversion = 1\n${nodes.join("")}[[site]]\nname = "a"\n[witness]\nurl = "https://witness.example"\npublic_key = "${key(9)}"\n`
}

function added(mirror: Mirror, text = fileOf(2)) {
  const address = { kind: "ip", name: "address", address: "10.0.0.52/24" }
  const service = withMirror({ name: "shop", keys: { proof: "gate" }, resources: [address] }, mirror)
  return readPlan(withService(text, service, 2), "shop")
}

/** An answer that is a string is an error. */
function asker(answer: (node: string, request: MirrorRequest) => object | string): AskMirror {
  return (async (node: string, request: MirrorRequest) => {
    const given = answer(node, request)
    return typeof given === "string" ? err(given) : ok(given)
  }) as AskMirror
}

type Machine = Partial<MachineSurvey & PathSurvey> & {
  readonly id?: number | undefined
  readonly isDown?: true
}
const filled: Machine = {
  megabytes: 100,
  entries: 200,
  owners: [{ database: "passwd", name: "mysql", id: 105 }],
}

function printed(): () => string {
  const write = vi.spyOn(process.stdout, "write").mockReturnValue(true)
  onTestFinished(() => write.mockRestore())
  return () => write.mock.calls.map(([text]) => text).join("")
}

function plan(
  machines: Record<string, Machine>,
  more: Partial<WantedMirror> = {},
  around: Partial<Surroundings> = {},
) {
  const usual = {
    minors: [],
    ports: [],
    images: [],
    exists: true,
    megabytes: 0,
    entries: 0,
    owners: [],
    id: 105,
  }
  const ask = asker((node) => (machines[node]?.isDown ? `${node} is down` : { ...usual, ...machines[node] }))
  const defaults = { active: read(fileOf(2)), self: "a1", ask, runsOn: async () => true, choose: undefined }
  return planMirror({ ...wanted, ...more }, { ...defaults, ...around })
}

describe("whose files count", () => {
  const both = { a1: filled, a2: filled }

  it("those of the only node that has some, wherever the command runs", async () => {
    expect(await plan({ a2: filled })).toMatchObject({
      source: "a2",
      nodes: ["a2", "a1"],
      originals: [{ node: "a2", path }],
    })
  })

  it("without any files, those of a node that has the directory", async () => {
    expect((await plan({ a1: { exists: false } })).source).toBe("a2")
  })

  it.each([
    ["on both nodes", true, true],
    ["on neither node", false, false],
    ["only on the other node", false, true],
    ["here, and perhaps on the other node", true, undefined],
  ])("a script must say if the program runs %s", async (_, here, there) => {
    const runsOn = async (node: string) => (node === "a1" ? here : there)
    await expect(plan(both, {}, { runsOn })).rejects.toThrow("--data-from a1 or --data-from a2")
  })

  it("this node's if the program runs only here, and the command says so", async () => {
    const output = printed()
    expect((await plan(both, {}, { runsOn: async (node) => node === "a1" })).source).toBe("a1")
    expect(output()).toContain("Those of a1 are used")
  })

  it("those that the operator names or chooses", async () => {
    printed()
    expect((await plan(both, { source: "a2" })).source).toBe("a2")
    expect((await plan(both, {}, { choose: async () => "a2" })).source).toBe("a2")
  })
})

it.each<[string, Record<string, Machine>, Partial<WantedMirror>]>([
  ["a1 has no files in /var/lib/mysql, but a2 has", { a2: filled }, { source: "a1" }],
  ["a1 has no /var/lib/mysql", { a1: { exists: false }, a2: { exists: false } }, {}],
  ["a2 is down", { a2: { isDown: true } }, {}],
  ["on a2, it is a link", { a2: { problem: "it is a link" } }, {}],
  ["user mysql is 105 on a1, and 107 on a2", { a1: filled, a2: { id: 107 } }, {}],
  ["does not exist on a2", { a1: filled, a2: { id: undefined } }, {}],
  ["at least 133 MB", { a1: filled }, { size: 110 }],
  ["expected an absolute path", {}, { paths: ["mysql"] }],
  ["each node needs for itself", {}, { paths: ["/etc"] }],
  ["/srv/a/b overlaps /srv/a", {}, { paths: ["/srv/a", "/srv/a/b"] }],
  ["expected two of a1, a2", {}, { nodes: ["a1", "a1"] }],
  ["expected a1 or a2", {}, { source: "a3" }],
])("a new mirror is refused with: %s", async (reason, machines, more) => {
  await expect(plan(machines, more)).rejects.toThrow(reason)
})

describe("a new mirror", () => {
  it("of containers may lack its directories, and ignores the machines' users", async () => {
    const machines = { a1: filled, a2: { exists: false, id: 107 } }
    expect((await plan(machines, { isOfContainers: true })).source).toBe("a1")
  })

  it("[MD8] records each owner but root once, in a key that changes without a stop", async () => {
    const owners = [
      { database: "passwd", name: "root", id: 0 },
      { database: "passwd", name: "mysql", id: 105 },
      { database: "group", name: "domain users", id: 105 },
    ] as const
    const machines = { a1: { ...filled, owners } }
    const { service, text, next } = added(await plan(machines, { paths: [path, "/srv/more"] }))
    expect(mirrorOf(service)?.owners).toEqual(["group:domain users:105", "user:mysql:105"])
    const renumbered = read(text.replace("mysql:105", "mysql:900"))
    expect(configChange(next, renumbered, kinds).replacedServices).toEqual([])
    expect(() => readPlan(text.replace("mysql:105", "mysql"), "shop")).toThrow("user:NAME:NUMBER")
    expect((await plan(machines, { isOfContainers: true })).resource.owners).toBeUndefined()
  })

  it("needs a choice of two nodes in a larger cluster", async () => {
    const active = read(fileOf(3))
    await expect(plan({}, {}, { active })).rejects.toThrow("--nodes a1,a2")
    const mirror = await plan({ a3: filled }, { nodes: ["a2", "a3"] }, { active })
    expect(added(mirror, fileOf(3)).service.nodes).toEqual([3, 2])
  })

  it.each([
    [100, 200, 1_024],
    [3_000, 200, 6_000],
    [400, 128_000, 4_000],
  ])("for %i MB in %i files has %i MB", async (megabytes, entries, size) => {
    expect((await plan({ a1: { megabytes, entries } })).resource.size_mb).toBe(size)
  })

  it("takes no port, minor or image that a node or a service has", async () => {
    const { next: active } = added(await plan({}))
    const machines = { a1: { ports: [7_790], images: ["wiki"] }, a2: { minors: [101], images: ["wiki-2"] } }
    const { resource } = await plan(machines, { name: "wiki", paths: ["/srv/wiki"] }, { active })
    expect(resource).toMatchObject({ port: 7_791, minor: 102, images: "/var/lib/quorumbeat-mirrors/wiki-3" })
    await expect(plan({}, { name: "wiki", paths: [`${path}/wiki`] }, { active })).rejects.toThrow(
      "of service shop",
    )
  })

  it("is the same when the command is repeated, and differs with other options", async () => {
    const { service, next } = added(await plan({ a2: filled }))
    const again = (more: Partial<WantedMirror>) =>
      added(existingMirror({ ...wanted, ...more }, service, next) as Mirror).service
    expect(again({})).toEqual(service)
    expect(again({ source: "a2", nodes: ["a1", "a2"], size: 1_024 })).toEqual(service)
    for (const other of [{ source: "a1" }, { size: 2_000 }, { paths: ["/srv/shop"] }])
      expect(again(other)).not.toEqual(service)
  })
})

describe("a change of the configuration", () => {
  const change = async (from: string, to: string, answer: (node: string) => object | string = () => ({})) => {
    const { text, next } = added(await plan({}))
    return refuseMirrorChanges(next, read(text.replace(from, to)), asker(answer))
  }

  it("may grow an image only if both nodes have the room", async () => {
    const grow = (answer: object | string) => change("1024", "2048", (node) => (node === "a2" ? answer : {}))
    await grow({})
    await expect(grow({ problem: "no room" })).rejects.toThrow("cannot grow on a2: no room")
    await expect(grow("a2 is down")).rejects.toThrow("a2 is down")
  })

  it("may not shrink an image, or give it other directories", async () => {
    await expect(change("1024", "512")).rejects.toThrow("cannot shrink")
    await expect(change(`"${path}"`, `"${path}", "/srv/more"`)).rejects.toThrow("other paths")
    await expect(change("mirrors/shop", "mirrors/old")).rejects.toThrow("other paths")
  })

  it("[C24] may not give the mirror a port that has another use", async () => {
    const { text } = added(await plan({}))
    expect(() => readPlan(text.replace("7789", "5408"), "shop")).toThrow(
      "already used by `quorumbeat invite`",
    )
  })

  const a3 = { name: "a3", site: "a", links: ["10.0.0.3"], publicKey: key(3) } as NewNode

  it("leaves a complete mirror on its two nodes when a third joins", async () => {
    const { text, next } = added(await plan({}))
    const unlisted = text.replace(/nodes = .*\n/, "")
    for (const file of [text, unlisted])
      expect(read(withNode(file, next, a3, 3)).services[0]?.nodes).toEqual([1, 2])
  })

  it("replaces a node of a mirror by a removal and a join, without a stop", async () => {
    const { text, next: active } = added(await plan({ a2: filled }))
    const [a1, a2] = [findSelf(active, "a1"), findSelf(active, "a2")]
    const { after, next } = removalPlan({ text, active }, a2, a1, [a1.id])
    expect(after.flatMap(({ change }) => change.replacedServices)).toEqual([])
    expect(mirrorOf(next.services[0])?.source).toBeUndefined()
    const joined = read(withNode(after.at(-1)?.text ?? "", next, a3, next.version + 1))
    expect(joined.services[0]?.nodes).toEqual(joined.nodes.map(({ id }) => id))
    expect(configChange(next, joined, kinds).replacedServices).toEqual([])
  })
})

it("a firewall that keeps the other node from the mirror's port is named", async () => {
  const { next, service } = added(await plan({}))
  const blocksOf = ({ protocol, port, source }: Packet) =>
    `${protocol} ${port} ${source}` === "tcp 7789 10.0.0.2"
      ? [{ name: "ufw", command: "ufw allow 7789/tcp" }]
      : []
  expect(closedMirrorPort(next, findSelf(next, "a1"), service, { blocksOf })).toEqual([
    { text: expect.stringContaining("ufw on a1 drops TCP 7789 from a2"), command: "ufw allow 7789/tcp" },
  ])
  expect(closedMirrorPort(next, findSelf(next, "a2"), service, { blocksOf })).toEqual([])
})

describe("the wait for the second copy", () => {
  const primary: ReplicaStatus = { node: "a1", role: "primary", in_sync: true }
  const standby = (more: Partial<ReplicaStatus>): ReplicaStatus => ({
    node: "a2",
    role: "waiting",
    in_sync: false,
    ...more,
  })
  const noting = (topic: string, text: string) => standby({ notes: [{ topic, effect: "info", text }] })
  const wait = (look: () => ReplicaStatus | undefined, stall = 60_000) =>
    awaitSync(
      { name: "shop", port: 7_789 },
      async () => ({ replicas: [primary, look() ?? standby({ in_sync: true })], maintenance: false }),
      { poll: 1, line: 0, away: 20, stall },
    )

  it("shows the progress until both nodes are in sync", async () => {
    const output = printed()
    const states = [noting("resync", "10 %"), noting("resync", "10 %"), noting("resync", "80 %")]
    await wait(() => states.shift())
    expect(output().match(/\d+ %|in sync on a1 and a2/g)).toEqual(["10 %", "80 %", "in sync on a1 and a2"])
  })

  it("outlasts a copy that reports no progress, and a node that is away for a moment", async () => {
    const output = printed()
    const states = [standby({ role: "away" }), ...Array(30).fill(noting("resync", "10 %"))]
    await wait(() => states.shift(), 0)
    expect(output()).toContain("in sync on a1 and a2")
  })

  it("fails if the other node is offline, or only the room changes", async () => {
    printed()
    await expect(wait(() => standby({ role: "away" }))).rejects.toThrow(/only one copy.*a2 is offline/)
    await expect(wait(() => noting("room", String(performance.now())), 20)).rejects.toThrow("TCP port 7789")
  })
})

it("a wait outlasts a restart of the control process, but not a dead agent or another failure", async () => {
  const gone = new CommandFailure(exitStatus.unreachable, "cannot reach the agent")
  const failingOnce = (cause: Error) => vi.fn().mockRejectedValueOnce(cause).mockResolvedValue("status")
  expect(await despiteRestart(failingOnce(gone), 60_000, 1)).toBe("status")
  await expect(despiteRestart(failingOnce(failure("other")), 60_000, 1)).rejects.toThrow("other")
  await expect(despiteRestart(() => Promise.reject(gone), 10, 1)).rejects.toBe(gone)
})

it("a removal restores no original, and names what each node has", async () => {
  const ask = asker((node, request) => {
    expect(request).toEqual({ verb: "uncover", path, restoresOriginal: false })
    return node === "a3" ? "a3 is down" : { hasFiles: node === "a1", original: `${path}.before-quorumbeat` }
  })
  const mirror = { paths: [path], images: "/images" }
  const released = { primary: "a1", covers: ["a1"], advice: "Delete /images." }
  const kept = `; its files from before the mirror are in ${path}.before-quorumbeat`
  expect(await leftoverLines(["a1", "a2", "a3"], mirror, released, ask)).toEqual([
    `a1: ${path} has files${kept}`,
    `a2: ${path} is empty${kept}`,
    { warning: expect.stringContaining(`Run on a3: chattr -i ${path}`) },
    "a1: Delete /images.",
  ])
})

it.each([
  ["no primary", undefined],
  ["a primary that may lack writes", { primary: "a1", covers: undefined, advice: "Delete /images." }],
])("a removal with %s does not offer the images for deletion", async (_, released) => {
  const ask = asker(() => ({ hasFiles: true }))
  expect(await leftoverLines(["a1"], { paths: [path], images: "/images" }, released, ask)).toEqual([
    `a1: ${path} has files`,
    { warning: expect.stringContaining("Keep /images on every node") },
  ])
})

describe("a rehearsal's mark", () => {
  const on = (owner: string) => [{ name: "shop", owner }]
  async function marksOn(diskOf: (node: string) => string): Promise<MirrorMarks> {
    const disks = new Map<string, string>()
    const ask = asker((node, request) => {
      if (request.verb === "mark" && request.mark) disks.set(diskOf(node), request.mark)
      return { mark: disks.get(diskOf(node)) ?? "of an earlier rehearsal" }
    })
    const marks = new MirrorMarks(added(await plan({})).next.services, ask)
    await marks.write(on("a1"))
    return marks
  }

  it("counts only if another node reads it", async () => {
    const marks = await marksOn(() => "mirrored")
    expect(await marks.read(on("a1"))).toEqual([])
    expect(await marks.read(on("a2"))).toEqual([{ service: "shop", written_on: "a1", read_on: "a2" }])
  })

  it("fails the rehearsal if the other node has an older one", async () => {
    await expect((await marksOn((node) => node)).read(on("a2"))).rejects.toThrow("is not on a2")
  })
})

it("a first start that has failed is reported with its nodes and its cause", () => {
  const failures = ["a1", "a2"].map((node) => ({ node, count: 1 }))
  const events = ["shop", "web"].map((subject) => ({
    kind: "service-failed",
    subject,
    detail: `${subject} exited`,
  }))
  expect(failuresText({ name: "shop", failures }, events as never)).toBe(
    "it has failed on a1 and a2: shop exited",
  )
  expect(failuresText({ name: "shop", failures }, [])).toContain("quorumbeat history")
  expect(failuresText({ name: "shop", failures: [] }, events as never)).toBeUndefined()
})
