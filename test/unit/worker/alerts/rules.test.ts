import { readFileSync } from "node:fs"
import { describe, expect, it } from "vitest"
import { receiverSchema } from "../../../../worker/portable/alerts/receivers/receiver.ts"
import { parseMatcher } from "../../../../worker/portable/alerts/rules/matchers.ts"
import { formatRulesError, parseRules } from "../../../../worker/portable/alerts/rules/rules.ts"
import type { TargetPolicy } from "../../../../worker/portable/alerts/target.ts"
import { receiverToml } from "./alert-builder.ts"

function errors(toml: string): readonly string[] {
  const parsed = parseRules(toml, "public")
  return parsed.kind === "ok" ? [] : parsed.error.map(formatRulesError)
}

describe("alert rules", () => {
  it("one receiver is enough, and an empty document is allowed", () => {
    expect(errors("")).toEqual([])
    expect(errors(receiverToml("one"))).toEqual([])
  })

  it("every error has its line and says what was expected", () => {
    const toml = `group_wait = "10 s"
repeat_intervall = "4h"
[[receiver]]
name = "One"
kind = "webhook"
url = "https://one.example.com/"
secret = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="
[[route]]
match = ['nod="x"']
receivers = []
`
    const found = errors(toml)
    expect(found.map((line) => line.split(":")[0])).toEqual(["1", "2", "4", "9"])
    expect(found[0]).toContain('group_wait: expected a duration, for example "30s"')
    expect(found[1]).toContain("repeat_intervall")
    expect(found[2]).toContain("receiver[0].name")
    expect(found[3]).toContain("there is no label nod; the labels are")
  })

  it.each([
    ['[[receiver]]\nkind = "slack"\nurl = "https://a.example.com/"', "receiver[0].name: this key is missing"],
    ['[[receiver]]\nname = "a"\nkind = "s3cret"', 'kind: expected one of "alertmanager", "better-stack", '],
    ['[[receiver]]\nname = "a"', 'kind: expected one of "alertmanager", "better-stack", '],
    [receiverToml("One"), "name: expected a name of 1 to 32 characters: a-z, 0-9 and -"],
    [receiverToml("a").repeat(33), "receiver: found 33 entries, expected at most 32"],
    ['[heartbeat]\nurl = "x"\nevry = "s3cret"', "heartbeat.evry: unknown key; the keys are url, every"],
    ['heartbeat = "s3cret"', "heartbeat: expected a table"],
    ['receiver = ["s3cret"]', "receiver[0]: expected a table"],
    ['kind = "s3cret"', "kind: expected a table"],
    ['route = "s3cret"', "route: expected an array"],
    ['[[route]]\nreceivers = []\ncontinue = "s3cret"', "continue: expected true or false"],
    ['[kind.node-down]\nseverity = "s3cret"', 'severity: expected one of "info", "warning", "critical"'],
  ])("case %#: the error says what is allowed, and shows no value", (toml, expected) => {
    expect(errors(toml)).toEqual([expect.stringContaining(expected)])
    expect(errors(toml).join()).not.toContain("s3cret")
  })

  const contradictory: readonly (readonly [string, string, string])[] = [
    [
      "an unknown receiver",
      '[[route]]\nreceivers = ["two"]\n',
      "2:14: route[0].receivers[0]: there is no receiver two",
    ],
    ["a duplicate name", receiverToml("one") + receiverToml("one"), "there is another receiver named one"],
    [
      "an unknown time",
      `${receiverToml("one")}[[route]]\nreceivers = ["one"]\nactive = ["x"]\n`,
      "no time x",
    ],
    ["an unknown escalation", '[[route]]\nreceivers = []\nescalation = "x"\n', "no escalation x"],
    ["an unknown kind", '[kind.node-dwon]\nfor = "1s"\n', "no incident kind node-dwon"],
    ["an unknown zone", '[[time]]\nname = "x"\nzone = "Mars/Base"\n', "not a time zone"],
    ["an impossible time", '[[time]]\nname = "x"\nfrom = "25:00"\n', "expected a time of day"],
    ["a private address", '[heartbeat]\nurl = "https://10.0.0.1/"\n', "blocked"],
    ["a duration that is too long", 'group_wait = "31d"\n', "longer than 30 days"],
    ["no TOML", "[[route", "not TOML"],
  ]
  it.each(contradictory)("%s is refused", (_, toml, expected) => {
    expect(errors(toml).join("\n")).toContain(expected)
  })

  it("never throws, whatever the text", () => {
    for (const toml of [
      "\0",
      "a = [".repeat(10_000),
      "[__proto__]\nx = 1\n",
      "x".repeat(70_000),
      "receiver = 1\n",
    ]) {
      expect(errors(toml).length).toBeGreaterThan(0)
    }
  })

  it("errors contain no secret", () => {
    const toml = receiverToml("one").replace("whsec_", "whsec-")
    expect(errors(toml).join("\n")).not.toContain("MDEyMzQ1Njc4")
  })
})

describe("rules that do not do what was meant are accepted with a warning", () => {
  const names = { cluster: "plant", sites: ["north", "south"], nodes: ["a1", "a2"] }
  const warnings = (toml: string, policy: TargetPolicy = "public"): readonly string[] => {
    const parsed = parseRules(receiverToml("one") + toml, policy, names)
    if (parsed.kind === "error") throw new Error(parsed.error.map(formatRulesError).join())
    return parsed.value.warnings.map(formatRulesError)
  }
  const route = (...match: readonly string[]): string =>
    `[[route]]\nreceivers = ["one"]\nmatch = [${match.map((each) => `'${each}'`).join(", ")}]\n`

  it.each([
    [
      'severity="Critical"',
      'never matches, because there is no severity "Critical"; did you mean severity="critical"?',
    ],
    [
      'kind="node_down"',
      'never matches, because there is no kind "node_down"; did you mean kind="node-down"?',
    ],
    ['kind!="node_down"', "always matches"],
    ['kind=~"site-silent|link_down"', 'there is no kind "link_down"; did you mean kind="link-down"?'],
    [
      'kind="node-up"',
      "node-up ends an incident and opens none; did you mean node-down or fence-needed or fence-failed?",
    ],
    ['site="nroth"', 'did you mean site="north"?'],
    ['node="A1"', 'did you mean node="a1"?'],
    ['subject="a1"', 'for example subject="node a2"'],
    ['subject=~"web.*"', "never matches, because a subject starts with its type"],
    ['subject="node a9"', 'never matches, because there is no node "a9"'],
    ['subject="site nroth"', 'never matches, because there is no site "nroth"'],
    ['kind=~"link-*"', "never matches, because no kind fits"],
    ['site=~"east.*"', "never matches, because no site fits"],
    ['node!~".*"', "never matches, because no node fits"],
    ['kind=""', "never matches, because every incident has a kind"],
    ['subject=""', "never matches, because every incident has a subject"],
  ])("%s", (matcher, expected) => {
    const [warning, ...more] = warnings(route(matcher))
    expect(more).toEqual([])
    expect(warning).toMatch(/^8:\d+: route\[0\]\.match\[0\]: /)
    expect(warning).toContain(expected)
  })

  it("two conditions that exclude each other", () => {
    expect(warnings(route('site="north"', 'site="south"')).join()).toContain(
      'match[1]: contradicts site="north"',
    )
  })

  it.each([
    ['site="north"', 'site!="north"'],
    ['site=~"north|south"', 'site=""'],
    ['kind=~"link-.*"', 'kind="node-down"'],
    ['subject!="service web"', 'subject="service web"'],
    ['subject="service web"', 'subject=~"node .*"'],
    ['kind="node-down"', 'subject="service web"'],
    ['kind=~"service-(down|failed)"', 'node="a1"'],
  ])("%s and %s exclude each other", (first, second) => {
    expect(warnings(route(first, second))).toEqual([
      expect.stringContaining(`match[1]: contradicts ${first}`),
    ])
  })

  it.each([
    [['kind="takeover"', 'node="a1"', 'subject="service web"']],
    [['kind="site-unreachable"', 'subject="site north from south"']],
    [['kind!="node-down"', 'node="a1"', 'subject="node a1"']],
    [['kind="service-down"', 'node=""', 'peer!~".+"']],
    [['site!="north"', 'site!="south"']],
    [['subject=~"services? web.*"', 'subject=~"serv.*"', 'subject=~"web.*|service .*"', 'subject=~".*web"']],
  ])("%j can hold together", (matchers) => {
    expect(warnings(route(...matchers))).toEqual([])
  })

  it("only the first of very many expressions are tried on all kinds", () => {
    const long = (index: number): string => route(`kind=~"${"x?".repeat(90)}.*|${index}"`)
    const many = Array.from({ length: 20 }, (_, index) => long(index)).join("")
    expect(warnings(route('kind=~"link-*"') + many)).toHaveLength(1)
    expect(warnings(many + route(`kind=~"${"x?".repeat(90)}"`))).toEqual([])
  })

  it("a route that notifies nobody", () => {
    const silent = route('site="north"').replace('["one"]', "[]")
    expect(warnings(silent).join()).toContain("receivers: the list is empty, so this route notifies nobody")
  })

  it("conditions that can hold have no warning", () => {
    const fine = ['severity=~"critical|warning"', 'kind=~"link-.*"', 'site=""']
    expect(warnings(route(...fine) + route('subject="service pump"'))).toEqual([])
    expect(warnings("[[inhibit]]\nsource = ['kind=\"fence-failed\"']\ntarget = ['node=\"a2\"']\n")).toEqual(
      [],
    )
  })

  it.each([
    ['[[time]]\nname = "all-day"\nfrom = "00:00"\nto = "00:00"\n', 'to = "24:00"'],
    ['[kind.node-up]\nfor = "1m"\n', "did you mean node-down or fence-needed or fence-failed?"],
    [
      `[[route]]\nreceivers = ["one"]\n${route("node=a1")}`,
      "route[1]: is never used, because route[0] matches every",
    ],
    ['[[receiver]]\nname = "nt"\nkind = "ntfy"\ntopic = "t"\n', "use your own server"],
    ['[[receiver]]\nname = "og"\nkind = "opsgenie"\napi_key = "12345678"\n', "shuts down on 5 April 2027"],
  ])("%#", (toml, expected) => {
    expect(warnings(toml).join("\n")).toContain(expected)
  })

  it("a node's own address is not shared, and the successor of Opsgenie does not end", () => {
    expect(warnings('[[receiver]]\nname = "nt"\nkind = "ntfy"\ntopic = "t"\n', "private-allowed")).toEqual([])
    const successor = "https://api.atlassian.com/jsm/ops/integration"
    expect(
      warnings(`[[receiver]]\nname = "og"\nkind = "opsgenie"\napi_key = "12345678"\nurl = "${successor}"\n`),
    ).toEqual([])
  })

  it("a document without a receiver notifies nobody", () => {
    const parsed = parseRules("", "public")
    expect(parsed.kind === "ok" && parsed.value.warnings.map(formatRulesError)).toEqual([
      "1:1: there is no receiver, so nobody is notified",
    ])
  })

  it("the check takes no longer for very many mistakes", () => {
    const many = Array.from(
      { length: 16 },
      () => `kind=~"${Array.from({ length: 60 }, () => "xy").join("|")}"`,
    )
    expect(warnings(Array.from({ length: 20 }, () => route(...many)).join("")).length).toBe(10)
  })
})

describe("matchers", () => {
  it("have the syntax of Alertmanager", () => {
    expect(parseMatcher('kind=~"link-.*"')).toEqual({
      kind: "ok",
      value: { label: "kind", operator: "=~", value: "link-.*" },
    })
    expect(parseMatcher(" site != north ").kind).toBe("ok")
  })

  it.each([
    "kind",
    "kind==x",
    'kind=~"("',
    'kind=~"(a+)+"',
    'kind=~"(a)\\\\1"',
    'kind=~"a+b+c+d+e+"',
    `kind="${"x".repeat(201)}"`,
  ])("%s is refused", (text) => {
    expect(parseMatcher(text).kind).toBe("error")
  })
})

it("every error about a complete file with one wrong line is in our words, and quotes no value", () => {
  const manual = readFileSync("docs/how-to/set-up/alerts.md", "utf8")
  const rules =
    /```toml\n(# alerts.toml with every kind of rule\n[^`]*(?:`[^`\n]+`[^`]*)*)```/.exec(manual)?.[1] ?? ""
  const receivers = receiverSchema.options.map(({ entries }, index) => {
    const keys = Object.keys(entries).filter((key) => key !== "name" && key !== "kind")
    return `[[receiver]]\nname = "r${index}"\nkind = "${entries.kind.literal}"\n${keys.map((key) => `${key} = ""\n`).join("")}`
  })
  const values = [
    '"S3CRET !"',
    '""',
    "-7.5",
    "true",
    "5m",
    '"open',
    "[1 2]",
    "[[7]]",
    "{ a = 7 }",
    `"${"x".repeat(3_000)}"`,
  ]
  const messages = new Set<string>()
  for (const text of [rules, ...receivers]) {
    const lines = text.split("\n")
    for (const [at, line] of lines.entries()) {
      const key = /^\w+(?= = )/.exec(line)?.[0]
      for (const wrong of ["", ...(key === undefined ? [] : values.map((value) => `${key} = ${value}`))]) {
        const parsed = parseRules(lines.with(at, wrong).join("\n"), "public")
        for (const { message } of parsed.kind === "error" ? parsed.error : []) messages.add(message)
      }
    }
  }
  expect(messages.size).toBeGreaterThan(40)
  const foreign =
    /[Ii]nvalid|Expected |[Uu]nterminated|token$|received|undefined|Object|not a valid value|S3CRET|missing; add \w+$/
  expect([...messages].filter((message) => foreign.test(message))).toEqual([])
})

it("a refused address names the option that allows it, unless nothing does", () => {
  const refusal = (url: string) => JSON.stringify(parseRules(`[heartbeat]\nurl = "${url}"\n`, "public"))
  expect(refusal("http://monitor.example.com/")).toMatch(/only https.*--allow-private-receivers/)
  expect(refusal("https://monitor.lan/")).toContain("--allow-private-receivers")
  expect(refusal("ftp://monitor.example.com/")).not.toContain("--allow")
})
