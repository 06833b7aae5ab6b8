/**
 * Reading a text costs time in proportion to its length, whatever is in it. Otherwise one request could stop
 * a witness that many clusters share, or one answer of a program an agent.
 */
import { describe, expect, it } from "vitest"
import { importKeepalived } from "../../node-agent/cli/import/keepalived/keepalived.ts"
import { shown } from "../../node-agent/control/fence/agent.ts"
import { LineReader } from "../../node-agent/control/line-reader.ts"
import { parseTimesyncStatus } from "../../node-agent/control/time-sync.ts"
import { readConfigText, sha256Hex } from "../../node-agent/host/files/toml-file.ts"
import { CommandFailure } from "../../node-agent/host/output.ts"
import { asOneLine } from "../../node-agent/host/programs/one-line.ts"
import { parseOcfMetadata } from "../../node-agent/resources/ocf/metadata.ts"
import { oneLine } from "../../protocol/printable.ts"
import { parsePost, parsePostReplies, parseReply, parseSummary } from "../../protocol/witness/summaries.ts"
import { parseMatcher } from "../../worker/portable/alerts/rules/matchers.ts"
import { parseRules } from "../../worker/portable/alerts/rules/rules.ts"
import { webhookTarget } from "../../worker/portable/alerts/target.ts"
import { truncated } from "../../worker/portable/alerts/text.ts"
import { parseConfiguration } from "../../worker/portable/arbiter/configuration.ts"
import { growthMax, growthOf } from "../support/growth.ts"
import { cibOf, corosyncConf, importPacemaker } from "../support/migration/cib.ts"

type Input = (length: number) => string

/** `unit` repeated, between `before` and `after`. */
const repeated =
  (unit: string, before = "", after = ""): Input =>
  (length) =>
    before + unit.repeat(length / unit.length) + after
/** Like `repeated`, but `#` in the unit is another number each time. */
const numbered =
  (unit: string, before = "", after = ""): Input =>
  (length) =>
    before +
    Array.from({ length: length / (unit.length + 3) }, (_, n) => unit.replace("#", `${n}`)).join("") +
    after

const toml: Readonly<Record<string, Input>> = {
  "a key of many parts": repeated("a.", "", "a = 1"),
  "a table's name of many parts": repeated("a.", "[", "a]"),
  "keys in a table with a long name": (length) =>
    `[${"k".repeat(length / 2)}]\n${numbered("a# = 1\n")(length / 2)}`,
  "keys in a table in an array with a long name": (length) =>
    `[[${"k".repeat(length / 2)}]]\n${numbered("a# = 1\n")(length / 2)}`,
  "arrays in each other": (length) => `a = ${"[".repeat(length / 2)}${"]".repeat(length / 2)}`,
  "tables in each other": (length) => `a = ${"{a=".repeat(length / 4)}1${"}".repeat(length / 4)}`,
  "an array that does not end": repeated("[", "a = "),
  "an array of numbers": repeated("1,", "a = [", "1]"),
  "an array of arrays": repeated("[],", "a = [", "[]]"),
  "an array of tables": repeated("{a=1},", "service = [", "{}]"),
  "tables of one name": repeated("[[node]]\n"),
  "tables of many names": numbered("[a#]\n"),
  "tables with a kind": repeated('[[time]]\nname = "a"\n'),
  "keys with two parts": numbered("a.b# = 1\n"),
  "a key many times": repeated("a = 1\n"),
  "a long name": repeated("a", "", " = 1"),
  "a long text": repeated("a", 'cluster = "', '"'),
  "a text of escapes": repeated("\\n", 'cluster = "', '"'),
  "a text that does not end": repeated("a", 'cluster = "'),
  "quotes in a text of several lines": repeated('""\n', 'cluster = """'),
  "quotes without a text": repeated('"'),
  "a long number": repeated("1", "version = "),
  "a comment": repeated("#"),
  "many comments": repeated("#\n"),
  "empty lines": repeated("\n"),
  spaces: repeated(" "),
}

describe("a configuration file grows no faster than its text, if it has", () => {
  it.each(Object.entries(toml))("%s", (_, input) => {
    expect(growthOf(input, 128_000, (text) => readConfigText(text, sha256Hex))).toBeLessThan(growthMax)
  })
})

const rules: Readonly<Record<string, Input>> = {
  ...toml,
  "a route of many matchers": repeated('"kind=~a*",', "[[route]]\nreceivers = []\nmatch = [", "]"),
  "a route of many receivers": repeated('"a",', "[[route]]\nreceivers = [", "]"),
  "a matcher of many spaces": repeated(" ", '[[route]]\nreceivers = []\nmatch = ["kind =', '"]'),
  "unknown kinds": numbered('[kind.a#]\nfor = "1s"\n'),
  "time zones": repeated('[[time]]\nname = "a"\nzone = "Europe/Berlin"\n'),
}

describe("a check of alert rules grows no faster than their text, if they have", () => {
  it.each(Object.entries(rules))("%s", (_, input) => {
    expect(growthOf(input, 64_000, (text) => parseRules(text, "public"))).toBeLessThan(growthMax)
  })
})

const vrrp = "vrrp_instance a {\n"
/** The length of a line has a limit, so the text is 16 lines. */
const longLines =
  (unit: string, before = "", after = ""): Input =>
  (length) =>
    `${vrrp}${`${repeated(unit, before, after)(length / 16)}\n`.repeat(16)}}`
const keepalived: Readonly<Record<string, Input>> = {
  "unknown keywords": numbered("k# 1\n", vrrp, "}"),
  "one keyword many times": repeated("priority 1\n", vrrp, "}"),
  "blocks in each other": repeated("a {\n"),
  "many instances": numbered(
    "vrrp_instance a# {\ninterface eth0\nvirtual_router_id 1\npriority 100\nadvert_int 1\n}\n",
  ),
  "many addresses": numbered("fd00::#\n", `${vrrp}virtual_ipaddress {\n`, "}}"),
  "many peers": numbered("fd00::#\n", `${vrrp}unicast_peer {\n`, "}}"),
  "many routes": numbered("fd00::# dev a\n", `${vrrp}virtual_routes {\n`, "}}"),
  "many tracked interfaces": numbered("eth#\n", `${vrrp}track_interface {\n`, "}}"),
  "many variables": numbered("$A#=1\n", "", `${vrrp}}`),
  "a variable of many lines": repeated("a \\\n", "$A=", "\n$A"),
  "lines for other hosts": numbered("@h# a\n", vrrp, "}"),
  "long words": longLines("a"),
  "many words": longLines("a "),
  "many spaces": longLines(" ", "a", "b"),
  "many quotes": longLines("'\"a\"'"),
  "many dollar signs": longLines("$"),
  "variables that do not end": longLines("${a"),
}

describe("the import of a keepalived.conf grows no faster than its text, if it has", () => {
  it.each(Object.entries(keepalived))("%s", (_, input) => {
    const read = (text: string): unknown => {
      try {
        return importKeepalived(new Map([["a", "a"]]), new Map(), () => text)
      } catch (cause) {
        if (cause instanceof CommandFailure) return cause
        throw cause
      }
    }
    expect(growthOf(input, 64_000, read)).toBeLessThan(growthMax)
  })
})

const ended = `{"version":1,"cluster":"c","node":1,"incarnation":1,"counter":1`
const others: Readonly<Record<string, readonly [Input, (text: string) => unknown]>> = {
  "a post of many documents": [repeated('"a",', '{"documents":[', '"a"]}'), parsePost],
  "a post of arrays in each other": [repeated("[", '{"documents":'), parsePost],
  "replies to a post": [repeated('"a",', '{"replies":[', '"a"]}'), parsePostReplies],
  "a summary of many claims": [repeated("{},", `${ended},"claims":[`, "{}]}"), parseSummary],
  "a summary of many keys": [numbered(',"a#":1', ended, "}"), parseSummary],
  "a reply of many leases": [repeated("{},", `${ended},"leases":[`, "{}]}"), parseReply],
  "a registration of many sites": [
    repeated('"a",', '{"version":1,"checksum":"a","sites":[', '"a"],"nodes":[]}'),
    parseConfiguration,
  ],
  "a matcher of spaces": [repeated(" ", "kind=", '"'), parseMatcher],
  "a matcher of letters": [repeated("a", "kind=", '"'), parseMatcher],
  "a receiver's address of dots": [repeated(".", "https://a", "b/"), (text) => webhookTarget(text, "public")],
  "a notification's text of spaces": [repeated(" ", "a", "b"), oneLine],
  "a notification's text of symbols": [repeated("🔴"), (text) => truncated(text, 1_000)],
  "a program's output of spaces": [repeated(" ", "a", "b"), asOneLine],
  "a program's output of empty lines": [repeated("\n \n", "a", "b"), asOneLine],
  "a fence agent's output of spaces": [repeated(" ", "a", "b"), (text) => shown(text, ["secret"])],
  "an OCF agent's parameters": [
    numbered('<parameter name="a#"><content type="string"/></parameter>', "<a>", "</a>"),
    parseOcfMetadata,
  ],
  "an OCF agent's elements in each other": [repeated("<a>"), parseOcfMetadata],
  "an offset of the clock with many digits": [repeated("1", "Offset: "), parseTimesyncStatus],
  "empty lines instead of an offset of the clock": [repeated("\n"), parseTimesyncStatus],
  "a line between the agent's processes that comes in small pieces": [
    repeated("a", '"', '"\n'),
    (text) => {
      const reader = new LineReader(() => undefined)
      for (let at = 0; at < text.length; at += 64) reader.push(Buffer.from(text.slice(at, at + 64)))
    },
  ],
}

describe("what is read grows no faster than its text, if it is", () => {
  it.each(Object.entries(others))("%s", (_, [input, read]) => {
    expect(growthOf(input, 64_000, read)).toBeLessThan(growthMax)
  })
})

const inCib = (unit: string, before: string, after: string): Input =>
  numbered(unit, ...(cibOf({ resources: `${before}|${after}` }).split("|") as [string, string]))
const dummy = '<primitive id="p" class="ocf" provider="heartbeat" type="Dummy">'
const cibs: Readonly<Record<string, Input>> = {
  "many resources": inCib('<primitive id="p#" class="systemd" type="a"/>', "", ""),
  "a long group": inCib('<primitive id="p#" class="systemd" type="a"/>', '<group id="g">', "</group>"),
  "many operations": inCib(
    '<op name="monitor" interval="#"/>',
    `${dummy}<operations>`,
    "</operations></primitive>",
  ),
  "a long parameter": inCib(
    " -u a:/",
    `${dummy}<instance_attributes><nvpair name="a" value="`,
    '"/></instance_attributes></primitive>',
  ),
  "many attributes": inCib(' a#=""', "<primitive id='p'", "/>"),
  "many unknown elements": inCib("<a#/>", dummy, "</primitive>"),
}

describe("an import from Pacemaker grows no faster than its text, if it has", () => {
  it.each(Object.entries(cibs))("%s", (_, input) => {
    expect(growthOf(input, 32_000, importPacemaker)).toBeLessThan(growthMax)
  })

  it.each(["a# {\n", "a#: b\n", " "])("a corosync.conf with %j repeated", (unit) => {
    const read = (text: string): void => {
      try {
        importPacemaker(cibOf({}), text)
      } catch (cause) {
        if (!(cause instanceof CommandFailure)) throw cause
      }
    }
    expect(growthOf(numbered(unit, `${corosyncConf}a`, "b"), 64_000, read)).toBeLessThan(growthMax)
  })
})

describe("the measurement", () => {
  const passes = (text: string, count: number): void => {
    for (let pass = 0; pass < count; pass += 1) Buffer.from(text).reverse()
  }

  const quadratic = (text: string) => passes(text, text.length / 1000)

  it("finds a quadratic cost", () => {
    expect(growthOf(repeated("a"), 64_000, quadratic)).toBeGreaterThan(growthMax)
  })

  it("finds a quadratic cost of a reader that refuses longer texts", () => {
    const limited = (text: string) => text.length <= 100_000 && quadratic(text)
    expect(growthOf(repeated("a"), 64_000, limited)).toBeGreaterThan(growthMax)
  })

  it("accepts a linear cost that jumps once", () => {
    const linear = (text: string) => passes(text, text.length < 30_000 ? 2 : 20)
    expect(growthOf(repeated("a"), 64_000, linear)).toBeLessThan(growthMax)
  })

  it("outlasts a disturbance of ten calls in a row", () => {
    let disturbed = 10
    const linear = (text: string) => passes(text, text.length === 64_000 && disturbed-- > 0 ? 200 : 10)
    expect(growthOf(repeated("a"), 64_000, linear)).toBeLessThan(growthMax)
  })
})
