/** The steps of `quorumbeat config apply`: anything that cannot change in place is removed first and added again. */
import { describe, expect, it } from "vitest"
import { transferLines } from "../../../../node-agent/cli/config/preview/transfers.ts"
import { stepsTo } from "../../../../node-agent/cli/config/steps.ts"
import { readConfigText, sha256Hex } from "../../../../node-agent/host/files/toml-file.ts"
import type { NodeStatus } from "../../../../node-agent/status/report/status.ts"
import { changeLines } from "../../../../protocol/configuration/change/texts.ts"
import { siteId } from "../../../../protocol/units.ts"
import { accepted, key } from "../../../support/config-builder.ts"

const witness = (number: number) =>
  `[witness]   # ours\nurl = "https://witness.example.net"\npublic_key = "${key(number)}"\n`
const site = (name: string, more = "") => `[[site]]\nname = "${name}"\n${more}`
const node = (id: number, at: string, more = "") =>
  `[[node]]\nid = ${id}\nname = "n${id}"\nsite = "${at}"\nlinks = ["10.0.0.${id}"]\nwan = "198.51.100.${id}"\npublic_key = "${key(id)}"\n${more}`
const address = (name: string, last: number, more = "") =>
  `[[service]]\nname = "${name}"\n${more}\n[[service.resource]]\nkind = "ip"\nname = "address"\naddress = "10.0.0.${last}/24"\n`

const file = (version: number, ...tables: readonly string[]) =>
  `cluster = "lab"\nversion = ${version}\n\n${tables.join("\n")}`

const read = (text: string) => accepted(readConfigText(text, sha256Hex))

function stepsOf(previous: string, next: string) {
  const steps = stepsTo(read(previous), read(next), next, previous)
  return steps.map(({ text, from, to, change }) => ({
    text,
    version: to.version,
    lines: changeLines(from, to, change),
    refusals: change.refusals,
  }))
}

const addresses = (links: ReturnType<typeof read>["nodes"][number]["links"]) =>
  links.map(({ host, port }) => `${host}:${port}`).join(" ")

const pair = [site("north"), site("south"), node(1, "north"), node(2, "south")]
const three = [
  site("north"),
  site("south"),
  site("west"),
  node(1, "north"),
  node(2, "south"),
  node(3, "west"),
]

describe("[LC18] a change of several steps", () => {
  it("takes a ticket and its services away before another site may hold it", () => {
    const steps = stepsOf(
      file(1, witness(9), ...pair, address("web", 50)),
      file(2, witness(9), ...three, address("web", 50)),
    )
    expect(steps.map(({ version, refusals }) => [version, refusals])).toEqual([
      [2, []],
      [3, []],
    ])
    expect(steps[0]?.lines).toEqual([
      "+ ticket changing: sites north south",
      "- ticket main",
      "- service web",
    ])
    expect(steps[1]?.lines).toEqual(
      expect.arrayContaining(["+ site west", "+ ticket main: sites north south west", "+ service web"]),
    )
    expect(steps[1]?.text).toBe(file(3, witness(9), ...three, address("web", 50)))
  })

  it.each([
    { what: "[LC8] another proof", proof: 'proof = "operator"', timeout: 60 },
    { what: "[LC16] a shorter timeout of its watchdogs", proof: 'proof = "watchdog"', timeout: 10 },
  ])("takes a service away before it comes back with $what", ({ proof, timeout }) => {
    const of = (version: number, way: string, seconds: number) => {
      const watchdog = `watchdog = { timeout_s = ${seconds} }\n`
      const nodes = [node(1, "north", watchdog), node(2, "south", watchdog)]
      return file(version, witness(9), site("north"), site("south"), ...nodes, address("web", 50, way))
    }
    const steps = stepsOf(of(1, 'proof = "watchdog"', 60), of(2, proof, timeout))
    expect(steps.map(({ version, refusals }) => [version, refusals])).toEqual([
      [2, []],
      [3, []],
    ])
    expect(steps[0]?.lines).toEqual(["- service web"])
    expect(steps[1]?.lines).toContain("+ service web")
  })

  it("leaves other tickets and their services alone", () => {
    const local = [
      '[[ticket]]\nname = "local"\nsites = ["north"]\n',
      address("files", 51, 'ticket = "local"'),
    ]
    const shared = (sites: string) => [
      `[[ticket]]\nname = "shared"\nsites = [${sites}]\n`,
      address("web", 50, 'ticket = "shared"'),
    ]
    const [first] = stepsOf(
      file(1, witness(9), ...three, ...local, ...shared('"north", "south"')),
      file(2, witness(9), ...three, ...local, ...shared('"south", "west"')),
    )
    expect(first?.lines).toEqual(["- ticket shared", "- service web"])
    expect(first?.text).toContain('name = "files"')
  })

  it("[LC14] removes a witness before another one comes, with a tie-breaker in between", () => {
    const one = [site("north", 'policy = "last-man-standing"\n'), node(1, "north"), node(2, "north")]
    const other = witness(8).replace("witness.", "former.")
    const steps = stepsOf(file(1, other, ...one), file(2, witness(9), ...one))
    expect(steps.map(({ refusals }) => refusals)).toEqual([[], []])
    expect(steps[0]?.text).toContain('tie_breaker = "n1"')
  })

  it("[LC20] gives the same witness another key in one step", () => {
    const [step, ...others] = stepsOf(file(1, witness(8), ...pair), file(2, witness(9), ...pair))
    expect(others).toEqual([])
    expect(step).toMatchObject({ lines: ["~ witness: another public key"], refusals: [] })
  })

  it("[LC14] takes a vote for each site before the witness of several sites goes, the own site first", () => {
    const four = [
      site("north"),
      site("south"),
      node(1, "north"),
      node(2, "north"),
      node(3, "south"),
      node(4, "south"),
    ]
    const breaking = [
      site("north", 'tie_breaker = "n2"\n'),
      site("south", 'tie_breaker = "n3"\n'),
      ...four.slice(2),
    ]
    const [previous, next] = [file(1, witness(9), ...four), file(2, ...breaking)]
    const steps = stepsTo(read(previous), read(next), next, previous, { own: siteId("south") })
    expect(steps.map(({ to, change }) => [to.version, change.site, change.refusals])).toEqual([
      [2, "south", []],
      [3, "north", []],
      [4, undefined, []],
    ])
    expect(steps[1]?.text).toContain('name = "n2"\nsite = "north"')
    expect(steps[1]?.to.nodes.map(({ votes }) => votes)).toEqual([1, 2, 2, 1])
  })

  it.each([
    { what: "two nodes come", from: [1, 2, 3], to: [1, 2, 3, 4, 5], steps: ["+4", "+5"] },
    { what: "two nodes go", from: [1, 2, 3, 4, 5], to: [1, 2, 3], steps: ["-4", "-5"] },
    {
      what: "two nodes take the place of two others",
      from: [1, 2, 3],
      to: [1, 4, 5],
      steps: ["+4", "+5", "-2", "-3"],
    },
    { what: "a tie-breaker goes before a third node comes", from: [1, 2], to: [1, 2, 3], steps: ["", "+3"] },
    {
      what: "a tie-breaker comes after the fourth one",
      from: [1, 2, 3],
      to: [1, 2, 3, 4],
      steps: ["+4", ""],
    },
  ])("[LC1] $what: one after the other", ({ from, to, steps }) => {
    const of = (version: number, ids: readonly number[]) => {
      const breaker = ids.length % 2 === 0 ? 'tie_breaker = "n1"\n' : ""
      return file(version, site("north", breaker), ...ids.map((id) => node(id, "north")))
    }
    const planned = stepsTo(read(of(1, from)), read(of(2, to)), of(2, to), of(1, from))
    expect(planned.flatMap(({ change }) => change.refusals)).toEqual([])
    expect(
      planned.map(
        ({ change: { added, removed } }) =>
          `${added ? `+${added.id}` : ""}${removed ? `-${removed.id}` : ""}`,
      ),
    ).toEqual(steps)
  })

  it.each([
    {
      what: "the only link",
      links: '["10.0.0.2"]',
      next: '["10.0.9.2"]',
      steps: [
        ["10.0.0.2:5405 10.0.0.2:5406", "10.0.0.1:5405 10.0.0.1:5406"],
        ["10.0.9.2:5405 10.0.0.2:5406", "10.0.0.1:5405 10.0.0.1:5406"],
        ["10.0.9.2:5405", "10.0.0.1:5405"],
      ],
    },
    {
      what: "both links, with a port that is not that between sites",
      links: '["10.0.0.2", "10.1.0.2"]',
      next: '["10.0.9.2", "10.1.9.2"]',
      steps: [
        ["10.0.0.2:5405 10.1.0.2:5406 10.0.0.2:5408", "10.0.0.1:5405 10.1.0.1:5406 10.0.0.1:5408"],
        ["10.0.9.2:5405 10.1.9.2:5406 10.0.0.2:5408", "10.0.0.1:5405 10.1.0.1:5406 10.0.0.1:5408"],
        ["10.0.9.2:5405 10.1.9.2:5406", "10.0.0.1:5405 10.1.0.1:5406"],
      ],
    },
  ])(
    "[LC9] one of two nodes gets other addresses on $what: one more link lasts until they work",
    ({ links, next, steps }) => {
      const of = (version: number, own: string) => {
        const nodes = [node(1, "north"), node(2, "north").replace('["10.0.0.2"]', own)]
        const other = links.replaceAll('.2"', '.1"')
        return file(version, witness(9), site("north"), ...nodes).replace('["10.0.0.1"]', other)
      }
      const planned = stepsTo(read(of(1, links)), read(of(2, next)), of(2, next), of(1, links))
      expect(planned.map(({ to, change }) => [to.version, change.refusals])).toEqual([
        [2, []],
        [3, []],
        [4, []],
      ])
      expect(planned.map(({ to }) => to.nodes.toReversed().map((each) => addresses(each.links)))).toEqual(
        steps,
      )
    },
  )

  it("is refused in one step if it cannot be split", () => {
    const [step, ...others] = stepsOf(file(1, ...pair), file(2, ...pair).replace('"lab"', '"other"'))
    expect(others).toEqual([])
    expect(step?.refusals).toEqual([
      expect.stringMatching(/^the name of the cluster may not change, because(?!.*stop all agents)/),
    ])
  })
})

describe("[LC27] two services of two sites swap their addresses", () => {
  const previous = file(1, witness(9), ...pair, address("web", 50), address("mail", 51))
  const next = file(2, witness(9), ...pair, address("web", 51), address("mail", 50))
  const steps = stepsTo(read(previous), read(next), next, previous)
  const seeing = (state: string, there: object | null = { state: "running" }) =>
    ({
      node: { site: "north" },
      sites: [{ name: "south", state }],
      rights: { mandates: [] },
      services: ["web", "mail"].map((name) => ({
        name,
        at_holder: there ? { site: "south", ...there } : undefined,
      })),
    }) as unknown as NodeStatus

  it("through a version that has neither", () => {
    expect(steps.map(({ to }) => to.services.length)).toEqual([0, 2])
    expect(transferLines(steps, seeing("heard"), []).join()).toContain(
      "of web passes to mail: version 3 waits",
    )
  })

  it.each([
    ["is stopped at site south", { state: "stopped" }],
    ["is in maintenance at site south", { state: "maintenance" }],
    ["is in maintenance at site south", { state: "running", unmanaged: true }],
    ["may be stopped or in maintenance", null],
  ])("not if one %s: %j", (reason, there) => {
    expect(() => transferLines(steps, seeing("heard", there), [])).toThrow(reason)
  })

  it("not while the site that may run them is silent", () => {
    expect(() => transferLines(steps, seeing("silent"), [])).toThrow("site south is silent")
  })
})
