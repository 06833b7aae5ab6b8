/** What `quorumbeat import pacemaker` makes of corosync.conf and a CIB. */
import { readFileSync } from "node:fs"
import * as fc from "fast-check"
import { describe, expect, it } from "vitest"
import type { Imported } from "../../../../node-agent/cli/import/draft.ts"
import { draftText } from "../../../../node-agent/cli/import/draft-text.ts"
import { decodeText } from "../../../../node-agent/host/files/text.ts"
import { plainOfText, readEditedText } from "../../../../node-agent/host/files/toml-file.ts"
import { CommandFailure } from "../../../../node-agent/host/output.ts"
import { kinds } from "../../../../node-agent/resources/kinds.ts"
import { hazardRefusals } from "../../../../protocol/configuration/checks/hazards.ts"
import {
  cibOf,
  corosyncConf,
  element,
  importPacemaker,
  meta,
  operations,
  parameters,
  primitive,
} from "../../../support/migration/cib.ts"
import { cibCases, order } from "../../../support/migration/cib-cases.ts"

const fixture = (name: string) => readFileSync(`test/fixtures/import/pacemaker/telephone.${name}`, "utf8")
const [telephoneCib, telephoneConf] = [fixture("cib.xml"), fixture("corosync.conf")]
const telephone = (cib = telephoneCib, conf = telephoneConf) =>
  importPacemaker(cib, conf, new Map([["tel-b", ["192.0.2.12"]]]))

function servicesOf({ draft }: Imported) {
  return Object.fromEntries(
    draft.services.map(({ name, keys, resources }) => [
      name,
      { ...keys, resources, order: resources.map((each) => each.name) },
    ]),
  )
}

function linesOf({ ledger }: Imported, verdict: string): string {
  return ledger
    .flatMap((each) => (each.verdict === verdict ? `${each.setting} -> ${each.reason}` : []))
    .join("\n")
}

function expectValid({ draft }: Imported): void {
  const read = readEditedText(draftText(draft))
  expect(read.kind === "ok" ? hazardRefusals(undefined, read.value, kinds) : read.error).toEqual([])
}

/** Each element has an entry on its line, and so has each attribute that does not just name the element. */
function expectComplete(cib: string, { ledger }: Imported): void {
  const lines = cib.split("\n")
  const entries = Map.groupBy(ledger, ({ file, line }) => `${file}:${line}`)
  const [from, to] = ["<configuration", "</configuration"].map((tag) =>
    lines.findIndex((line) => line.includes(tag)),
  )
  const missing = lines.flatMap((line, index) => {
    const tag = /<([\w-]+)/.exec(line)?.[1]
    if (tag === undefined || index < (from ?? 0) || index > (to ?? 0)) return []
    const listed = entries.get(`cib.xml:${index + 1}`)?.flatMap(({ setting }) => setting.split(/[ (),:]+/))
    const attributes = [...line.matchAll(/ ([\w-]+)="[^"]*"/g)].map(([, name = ""]) => name)
    const implied = tag === "nvpair" ? ["id", "name", "value"] : ["id"]
    return listed !== undefined && attributes.every((name) => [...implied, ...listed].includes(name))
      ? []
      : line
  })
  expect(missing).toEqual([])
}

/** Undefined if the input is rejected with a message. */
function attempt(read: () => Imported): Imported | undefined {
  try {
    return read()
  } catch (cause) {
    if (!(cause instanceof CommandFailure)) throw cause
    expect(cause.message).not.toContain("hunter2")
    return undefined
  }
}

describe("the telephone exchange", () => {
  it("has two nodes, on ports that Corosync does not use", () => {
    expect(telephone().draft).toMatchObject({
      cluster: "telephone-ha",
      profile: "relaxed",
      nodes: [
        { name: "tel-a", links: ["192.0.2.11:5415", "203.0.113.11:5416"] },
        { name: "tel-b", links: ["192.0.2.12:5415", "203.0.113.12:5416"] },
      ],
    })
    expect(() => importPacemaker(telephoneCib, telephoneConf)).toThrow(
      "--link tel-b=ADDRESS for tel-b.example.org",
    )
  })

  it("has three services and a check, and no fence device", () => {
    const imported = telephone()
    expectValid(imported)
    expectComplete(telephoneCib, imported)
    expect(Object.keys(servicesOf(imported))).toEqual(["programs", "archive", "guest"])
    expect(servicesOf(imported)).toMatchObject({
      programs: {
        replicas: true,
        proof: "gate",
        nodes: ["tel-b", "tel-a"],
        require: ["gateway"],
        failback_after_s: undefined,
        resources: [
          { agent: "ocf:linbit:drbd", parameters: { drbd_resource: "calls" } },
          { kind: "ip", address: "192.0.2.60/32", device: undefined },
          { agent: "ocf:heartbeat:Filesystem", start_timeout_ms: 120_000 },
          { unit: "mariadb.service", monitor_interval_ms: 30_000 },
          { unit: "asterisk.service", restart_limit: 1, importance: "preferred", needs: ["database"] },
        ],
      },
      archive: {
        proof: "watchdog",
        nodes: ["tel-a", "tel-b"],
        resources: [{ agent: "ocf:heartbeat:ZFS" }, { address: "192.0.2.61/24", device: "eth0" }],
      },
      guest: { proof: "watchdog", mode: "manual", anti_affinity: ["archive"] },
    })
    expect(imported.draft).toMatchObject({
      checks: [{ run: expect.arrayContaining(["192.0.2.1"]) }],
      fences: [],
    })
    expect(linesOf(imported, "refused")).toMatch(/fence_scsi .*wwn-0x01 and .*wwn-0x02/)
    expect(linesOf(imported, "lost")).toMatch(/allow-migrate -> there is no live migration/)
    expect(imported.draft.questions.join()).toContain("fencing resource-and-stonith")
  })

  it.each(["utf8", "utf16le"] as const)("is the same with CRLF and a byte order mark in %s", (encoding) => {
    const saved = (text: string): string => {
      const read = decodeText(Buffer.from(`\uFEFF${text.replaceAll("\n", "\r\n")}`, encoding))
      return read.kind === "ok" ? read.value : ""
    }
    const { draft, ledger } = telephone(saved(telephoneCib), saved(telephoneConf))
    expect([draftText(draft), ledger]).toEqual([draftText(telephone().draft), telephone().ledger])
  })
})

describe("a CIB", () => {
  it.each(Object.entries(cibCases))(
    "%s",
    (_, { services, checks = [], fences = [], refused, ...sections }) => {
      const cib = cibOf(sections)
      const imported = importPacemaker(cib)
      expect(linesOf(imported, "refused")).toMatch(refused ?? /^$/)
      expect(Object.keys(servicesOf(imported))).toEqual(Object.keys(services))
      expect(servicesOf(imported)).toMatchObject(services)
      expect(imported.draft).toMatchObject({ checks, fences })
      expectValid(imported)
      expectComplete(cib, imported)
      expect(draftText(imported.draft) + JSON.stringify(imported.ledger)).not.toContain("hunter2")
    },
  )

  it("does not list the parameters of an unused fence device as kept", () => {
    const imported = importPacemaker(cibOf(cibCases["half of a fencing level is not used"] ?? {}))
    expect(linesOf(imported, "kept")).not.toContain("primitive left")
  })
})

describe("corosync.conf", () => {
  it("of Corosync 2 has no node names, which the CIB gives", () => {
    const conf = `${corosyncConf.replaceAll(/^name:.*\n/gm, "")}totem {\ninterface {\nmcastport: 5415\n}\n}\n`
    expect(importPacemaker(cibOf({}), conf).draft.nodes[1]).toMatchObject({
      name: "b",
      links: ["192.0.2.2:5425"],
    })
  })

  it("with multicast has no nodes, so their addresses are asked for", () => {
    const conf = "totem {\nversion: 2\n}\n"
    expect(() => importPacemaker(cibOf({}), conf)).toThrow(
      "add --link a=ADDRESS --link b=ADDRESS --link c=ADDRESS",
    )
    const links = new Map(["a", "b", "c"].map((name) => [name, [`[2001:db8::${name}]`]]))
    expect(importPacemaker(cibOf({}), conf, links).draft.nodes[2]?.links).toEqual(["[2001:db8::c]:5415"])
  })

  it.each([
    ["", "8.03 s"],
    ["token: 10000\ntoken_coefficient: 0", "22 s"],
    ["token: 1000\nconsensus: 2500", "4.15 s"],
  ])("with %j tolerates a pause of %s", (totem, pause) => {
    const imported = importPacemaker(cibOf({}), `${corosyncConf}totem {\n${totem}\n}\n`)
    const { misses = 0, retransmit_ms = 0 } = imported.draft.timings ?? {}
    expectValid(imported)
    expect(misses * retransmit_ms).toBeGreaterThanOrEqual(Number.parseFloat(pause) * 1_000)
    expect(imported.draft.questions.join()).toContain(`after ${pause} of silence`)
  })

  it("gives votes and the tie breaker", () => {
    const quorum = "quorum {\nauto_tie_breaker: 1\nauto_tie_breaker_node: highest\n}\n"
    const { draft } = importPacemaker(
      cibOf({}),
      corosyncConf.replace("name: a", "quorum_votes: 2\nname: a") + quorum,
    )
    expect(draftText(draft)).toMatch(/tie_breaker = "c".*votes = 2/s)
  })
})

describe("input that cannot be read", () => {
  const laughs = Array.from({ length: 7 }, (_, n) =>
    element(
      "rsc_location",
      { rsc: "x" },
      element("rule", { id: `r${n}`, score: "1" }, element("rule", { "id-ref": `r${n + 1}` }).repeat(20)),
    ),
  )
  it.each([
    [
      "node 1: a\nprimitive x IPaddr2 \\\n params passwd=hunter2",
      /cib.xml:1: .*`crm configure show`.*cibadmin --query/,
    ],
    ["Cluster Name: test\nCorosync Nodes:\n a b", /`pcs config`.*pcs cluster cib/],
    [corosyncConf, /corosync.conf, which is the first argument/],
    ["", /an empty file/],
    ["<resources/>", /expected <cib> with one <configuration>/],
    ['<!DOCTYPE cib [<!ENTITY a "b">]>\n<cib/>', /cib.xml:1: found a DOCTYPE/],
    ['<cib>\n<a value="&hunter2;"/></cib>', /cib.xml:2: not well-formed XML: undefined entity/],
    ['<cib>\n<a hunter2="" hunter2=""/></cib>', /cib.xml:2: not well-formed XML: duplicate attribute/],
    ["<a>".repeat(33), /nested more than 32 deep/],
    [
      cibOf({ resources: element("primitive", { id: "x", template: "none" }) }),
      /cib.xml:14: primitive x: its template/,
    ],
    [cibOf({ resources: primitive("x", "lsb:x").repeat(2) }), /cib.xml:15: .*already used in line 14/],
    [cibOf({ constraints: [order("x", "y")] }), /names a resource that does not exist/],
    [
      cibOf({
        resources: primitive("x", "lsb:x"),
        constraints: [...laughs, element("rsc_location", { rsc: "x" }, element("rule", { id: "r7" }))],
      }),
      /too large with its references expanded/,
    ],
  ])("CIB %#", (cib, message) => {
    expect(() => importPacemaker(cib)).toThrow(message)
    attempt(() => importPacemaker(cib))
  })

  it.each([
    ["totem {\nversion 2\n}", /corosync.conf:2: expected `key: value`/],
    ["\ntotem {\nversion: 2\n", /corosync.conf:2: this section is not closed/],
    [`totem {\ntoken: 3s\n}\n${corosyncConf}`, /corosync.conf:2: token: expected a number/],
    ["}", /corosync.conf:1: expected/],
    ["a {\n".repeat(100), /nested too deeply/],
    [cibOf({}), /the CIB is the second argument/],
    [telephoneConf, /are both files from the same cluster/],
  ])("corosync.conf %#", (conf, message) => {
    expect(() => importPacemaker(cibOf({}), conf)).toThrow(message)
  })
})

describe("passwords", () => {
  it.each([
    ...[
      "passwd",
      "test_passwd",
      "snmp_priv_passwd",
      "api-key",
      "apikey",
      "secretKey",
      "token",
      "community",
      "db_pw",
      "password_file",
    ].map((name) => [name, "hunter2"]),
    ["password", "/hunter2"],
    ["hexadecimal_kg", "hunter2"],
    ["notify_url", "https://hooks.example.org/services/hunter2"],
    ["options", "rw,username=ha,password=hunter2"],
    ["url", "https://ha:hunter2@example.org/"],
    ["connect", "ha/hunter2@db"],
    ["cmdline", "-u ha -phunter2"],
    ["curl_opts", "--user ha:hunter2"],
    ["run_opts", "-e DB_PASS=hunter2"],
  ])("%s = %s is named and not copied", (name = "", value = "") => {
    const resources = [
      primitive("x", "ocf:heartbeat:Dummy", parameters({ [name]: value })),
      primitive("y", "stonith:fence_apc", parameters({ [name]: value, pcmk_host_list: "a" })),
    ]
    const { draft, ledger } = importPacemaker(cibOf({ properties: {}, resources }))
    expect(draftText(draft) + JSON.stringify(ledger)).not.toContain("hunter2")
    expect(draft.questions.filter((each) => !/of silence|power fencing|does not monitor/.test(each))).toEqual(
      [expect.stringContaining(`${name.replace("-", "_")}=...`), expect.stringContaining(`add ${name} to`)],
    )
  })

  it("leaves paths and ports alone", () => {
    const pairs = { keyfile: "/etc/ha.key", run_opts: "-p 8080:80", device: "nas:/export" }
    const imported = importPacemaker(
      cibOf({ resources: primitive("x", "ocf:heartbeat:Dummy", parameters(pairs)) }),
    )
    expect(servicesOf(imported)).toMatchObject({ x: { resources: [{ parameters: pairs }] } })
  })
})

describe("for any input", { timeout: 120_000 }, () => {
  const ids = ["p0", "p1", "p2", "p3", "p4"]
  const agents = fc.constantFrom(
    ...["systemd:web", "lsb:web", "ocf:heartbeat:Dummy", "ocf:heartbeat:IPaddr2", "ocf:heartbeat:IPaddr2"],
    ...["ocf:heartbeat:redis", "ocf:pacemaker:ping", "ocf:pacemaker:controld", "stonith:fence_apc"],
  )
  const metas = fc.dictionary(
    fc.constantFrom("target-role", "migration-threshold", "resource-stickiness", "clone-max", "unheard-of"),
    fc.constantFrom("Stopped", "Started", "INFINITY", "3", "0", "-1"),
    { maxKeys: 1 },
  )
  const resource = fc.tuple(agents, metas, fc.constantFrom("", "", "", "clone", "master", "group"))
  const id = fc.constantFrom(...ids)
  const score = fc.constantFrom("INFINITY", "INFINITY", "-INFINITY", "50")
  const constraint = fc.oneof(
    fc.record({
      tag: fc.constant("rsc_colocation"),
      rsc: id,
      "with-rsc": id,
      score,
      "with-rsc-role": fc.constantFrom("Started", "Master"),
    }),
    fc.record({
      tag: fc.constant("rsc_order"),
      first: id,
      second: id,
      kind: fc.constantFrom("Mandatory", "Optional"),
    }),
    fc.record({ tag: fc.constant("rsc_location"), rsc: id, node: fc.constantFrom("a", "b", "c"), score }),
  )

  it("each service is valid and whole, keeps its constraints, and is fenced; the ledger lacks nothing", async () => {
    const cluster = [
      fc.array(resource, { minLength: 5, maxLength: 5 }),
      fc.array(constraint, { maxLength: 6 }),
    ] as const
    await fc.assert(
      fc.property(...cluster, (drawn, constraints) => {
        const resources = drawn.map(([agent, pairs, wrapper], n) => {
          const given = { ip: `192.0.2.${50 + n}`, passwd: "hunter2", pcmk_host_list: "a b" }
          const inner = primitive(`p${n}`, agent, parameters(given), meta(pairs))
          return wrapper === "" ? inner : element(wrapper, {}, inner)
        })
        const cib = cibOf({
          properties: {},
          resources,
          constraints: constraints.map(({ tag, ...rest }) =>
            "first" in rest ? order(rest.first, rest.second, { kind: rest.kind }) : element(tag, rest),
          ),
        })
        const imported = importPacemaker(cib)
        expectValid(imported)
        expectComplete(cib, imported)
        expect(draftText(imported.draft) + JSON.stringify(imported.ledger)).not.toContain("hunter2")
        const { services } = imported.draft
        const home = (name: string) => services.find((each) => each.resources.some((it) => it.name === name))
        const nodesOf = (name: string) =>
          home(name)?.resources.find((resource) => resource.name === name)?.nodes ?? home(name)?.keys.nodes
        const verdictOf = (name: string) =>
          imported.ledger.find(({ setting }) => setting.startsWith(`primitive ${name} (`))?.verdict
        const isOrdinary = (name: string): boolean =>
          !/stonith|ping/.test(drawn[ids.indexOf(name)]?.[0] ?? "")
        for (const name of ids.filter(isOrdinary))
          expect(
            verdictOf(name) === "refused" || (verdictOf(name) === "lost" && cib.includes('"Stopped"')),
          ).toBe(home(name) === undefined)
        for (const { keys, resources: own } of services)
          if (keys.proof === "gate") expect(own.map(({ kind }) => kind)).toEqual(own.map(() => "ip"))
        for (const each of constraints) {
          if ("node" in each && each.score === "-INFINITY" && home(each.rsc) !== undefined)
            expect(nodesOf(each.rsc) ?? [each.node]).not.toContain(each.node)
          if ("node" in each) continue
          const [dependent, on] = "first" in each ? [each.second, each.first] : [each.rsc, each["with-rsc"]]
          const [own, other] = [home(dependent), home(on)]
          if (own === undefined || dependent === on || !isOrdinary(on)) continue
          const names = own.resources.map(({ name }) => name)
          if ("first" in each) {
            // Clones and replicas run on nodes that do not have the address.
            const isEverywhere =
              own.keys.clone || (own.keys.replicas && own === other && names[0] === dependent)
            if (each.kind === "Optional" || (isEverywhere && drawn[ids.indexOf(on)]?.[0].endsWith("IPaddr2")))
              continue
            if (own === other) expect(names.indexOf(on)).toBeLessThan(names.indexOf(dependent))
            else expect(own.keys.after).toContain(other?.name)
          } else if (each.score === "INFINITY" && own !== other)
            expect(own.keys.only_with).toContain(other?.name)
          else if (each.score === "-INFINITY" && other !== undefined)
            expect(own.keys.anti_affinity).toContain(other.name)
        }
      }),
      { numRuns: 150 },
    )
  })

  it("an unknown attribute or element is listed, wherever it is", async () => {
    const cibs = Object.values(cibCases).map(cibOf)
    await fc.assert(
      fc.property(fc.constantFrom(...cibs), fc.nat(), fc.boolean(), (cib, at, isElement) => {
        const lines = cib.split("\n")
        const index = 2 + (at % (lines.indexOf("</configuration>") - 2))
        const line = lines[index] ?? ""
        const changed = lines
          .with(
            index,
            isElement ? `${line}\n<novel a="hunter2"/>` : line.replace(/^<[\w-]+/, '$& novel="hunter2"'),
          )
          .join("\n")
        const imported = attempt(() => importPacemaker(changed))
        if (imported === undefined) return
        expectValid(imported)
        expectComplete(changed, imported)
        expect(linesOf(imported, "kept") + linesOf(imported, "changed")).not.toContain("novel")
        expect(JSON.stringify(imported.ledger)).not.toContain("hunter2")
      }),
      { numRuns: 100 },
    )
  })

  it("a parameter's text stays text", async () => {
    const pieces = fc.constantFrom(
      '"',
      "'",
      "\\",
      "\n",
      "\t",
      "]]",
      "[[fence]]",
      "#",
      "$(x)",
      "&amp;",
      "<",
      "é",
      "\u2028",
      "=",
    )
    await fc.assert(
      fc.property(fc.string({ unit: pieces }), (text) => {
        const { draft } = importPacemaker(
          cibOf({ resources: primitive("x", "ocf:heartbeat:Dummy", parameters({ text })) }),
        )
        expect(plainOfText(draftText(draft))).toMatchObject({
          service: [{ resource: [{ parameters: { text } }] }],
        })
      }),
    )
  })

  it("a damaged file gives a valid draft or a message", async () => {
    const damage = fc.tuple(
      fc.nat(),
      fc.nat(30),
      fc.constantFrom("", '"', "<", "}", "\n", "-", "0", "__proto__"),
    )
    await fc.assert(
      fc.property(damage, fc.boolean(), ([at, length, inserted], isCib) => {
        const damaged = (text: string): string =>
          text.slice(0, at % text.length) + inserted + text.slice((at % text.length) + length)
        const imported = attempt(() =>
          isCib ? telephone(damaged(telephoneCib)) : telephone(telephoneCib, damaged(telephoneConf)),
        )
        if (imported !== undefined) expectValid(imported)
      }),
      { numRuns: 150 },
    )
  })
})

it("asks about lost bans, reactions, fencing, nodes and ping counts", () => {
  const stop = element("operations", {}, element("op", { name: "stop", interval: "0", "on-fail": "block" }))
  const ping = primitive("ping", "ocf:pacemaker:ping", parameters({ host_list: "192.0.2.1 192.0.2.2" }))
  const defined = element("expression", { attribute: "pingd", operation: "defined" })
  const { draft } = importPacemaker(
    cibOf({
      properties: {},
      resources: [primitive("x", "ocf:heartbeat:Dummy", stop), element("clone", {}, ping)],
      constraints: [
        element("rsc_location", { id: "cli-ban-x-on-a", rsc: "x", node: "a", score: "-INFINITY" }),
        element("rsc_location", { rsc: "x", node: "b", score: "-50" }),
        element("rsc_location", { rsc: "x" }, element("rule", { "score-attribute": "pingd" }, defined)),
      ],
    }),
  )
  for (const part of ["cli-ban-x-on-a", "on-fail=block", "power fencing", "excludes b", "the most hosts"])
    expect(draft.questions.join()).toContain(part)
})

it("an OCF resource keeps its name, check level and recovery, and each difference is a thing to do", () => {
  const id = "a-name-that-is-too-long-for-a-resource"
  const settings = [
    parameters({ OCF_CHECK_LEVEL: "10" }),
    meta({ "migration-threshold": "3", "allow-migrate": "true" }),
    operations({ name: "monitor", interval: "5s", "start-delay": "1min" }),
  ]
  const imported = importPacemaker(cibOf({ resources: primitive(id, "ocf:heartbeat:Dummy", ...settings) }))
  expectValid(imported)
  expect(imported.draft.services[0]?.resources).toMatchObject([
    { instance: id, check_level: 10, parameters: undefined, restart_limit: 2, monitor_failures: 1 },
  ])
  for (const word of ["allow-migrate", "start-delay", "failure_timeout_s"])
    expect(imported.draft.questions.join()).toContain(word)
})
