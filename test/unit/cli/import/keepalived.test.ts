import { spawnSync } from "node:child_process"
import { mkdirSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import * as fc from "fast-check"
import { describe, expect, it } from "vitest"
import type { Imported } from "../../../../node-agent/cli/import/draft.ts"
import { draftText } from "../../../../node-agent/cli/import/draft-text.ts"
import { importKeepalived } from "../../../../node-agent/cli/import/keepalived/keepalived.ts"
import { comparedKinds } from "../../../../node-agent/cli/import/keepalived/ledger.ts"
import { readInput } from "../../../../node-agent/cli/input.ts"
import { plainOfText, readEditedText } from "../../../../node-agent/host/files/toml-file.ts"
import { CommandFailure } from "../../../../node-agent/host/output.ts"
import { wrappedProblems } from "../../../../node-agent/resources/command/wrapped.ts"
import { instance, sample, spellings } from "../../../support/migration/keepalived-files.ts"
import { habitFiles, habits } from "../../../support/migration/keepalived-habits.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

const links = new Map([
  ["a1", ["10.9.0.1"]],
  ["a2", ["10.9.0.2"]],
])

/** The files of a1, a2 and so on, which are named like their nodes. */
function imported(texts: readonly string[], given = links): Imported {
  const paths = new Map(texts.map((_, index) => [`a${index + 1}`, `a${index + 1}`]))
  return importKeepalived(paths, given, (path) => texts[Number(path.slice(1)) - 1] ?? "")
}

/** Also makes sure that the draft is valid. */
function draftOf(...texts: readonly string[]) {
  const { draft, ledger } = imported(texts)
  expect(readEditedText(draftText(draft))).toMatchObject({ kind: "ok" })
  const lines = ledger.map(({ verdict, setting, reason }) => `${verdict} ${setting} -> ${reason}`).join("\n")
  return { ...draft, service: draft.services[0], ledger: lines, todo: draft.questions.join("\n") }
}

function fromFolder(files: Readonly<Record<string, string>>): Imported {
  const folder = temporaryDirectory()
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true })
    writeFileSync(join(folder, name), text)
  }
  return importKeepalived(new Map([["a1", join(folder, "main.conf")]]), links, readInput)
}

const tracking = (script: string, keys = "", options = {}): string =>
  `vrrp_script well {\nscript "${script}"\n${keys}\n}\n${instance("track_script {\nwell\n}", options)}`

describe("the samples", () => {
  it("a proxy prefers its check, and its nodes come from the unicast addresses", () => {
    const first = sample("proxy")
      .replace("priority 100", "priority 110")
      .replace("src_ip 192.0.2.12", "src_ip 192.0.2.11")
      .replace("  192.0.2.11", "  192.0.2.12")
    const result = imported([sample("proxy"), first], new Map())
    expect(result.draft).toMatchObject({
      nodes: [
        { name: "a1", links: ["192.0.2.12"] },
        { name: "a2", links: ["192.0.2.11"] },
      ],
      checks: [
        {
          name: "proxy_answers",
          run: ["/usr/bin/curl", "-fsS", "-o", "/dev/null", "http://127.0.0.1:8404/ready"],
          ...{ interval_ms: 2000, timeout_ms: 1000, fall: 3, rise: 2 },
        },
      ],
      services: [
        {
          name: "shop",
          keys: { nodes: ["a2", "a1"], proof: "gate", failback_after_s: 30, prefer: ["proxy_answers"] },
          resources: [{ kind: "ip", addresses: ["192.0.2.80/32", "192.0.2.81/24"], device: "eth0" }],
        },
      ],
    })
    expect(result.ledger).toContainEqual(
      expect.objectContaining({ verdict: "lost", line: 33, reason: expect.stringContaining("label") }),
    )
    expect(JSON.stringify(result)).not.toMatch(/(?<!for )example(?!\.)/)
  })

  it("a peer without a file is a node too", () => {
    const { nodes, questions } = imported([sample("proxy")], new Map()).draft
    expect(nodes[1]).toEqual({ name: "node-192-0-2-11", links: ["192.0.2.11"] })
    expect(questions.join()).toContain("there is no file of node-192-0-2-11")
  })

  it("a router's sync group is one service with a watchdog", () => {
    const { services, checks, ledger } = draftOf(sample("router"))
    expect(services).toMatchObject([
      {
        name: "border",
        keys: { proof: "watchdog", failback_after_s: undefined, require: ["eth2-carrier"] },
        resources: [
          { addresses: ["198.51.100.2/29", "198.51.100.3/32", "2001:db8:1::2/64"], device: "eth0" },
          { address: "192.0.2.1/24", device: "eth1" },
          {
            name: "route",
            start: expect.arrayContaining(["0.0.0.0/0", "via", "198.51.100.1", "dev", "eth0"]),
          },
          { start: ["/usr/local/sbin/sessions", "take"], stop: ["/usr/local/sbin/sessions", "give"] },
        ],
      },
    ])
    expect(checks).toHaveLength(1)
    expect(ledger).toMatch(/lost .*use_vmac -> .*gratuitous ARP/)
  })

  it("name servers have opposite first choices and share a required check", () => {
    const opposite = sample("dns").replaceAll(/priority (1?)50/g, (_, one) => `priority ${one ? 50 : 150}`)
    const { services, checks, todo } = draftOf(sample("dns"), opposite)
    const keys = { failback_after_s: 1, require: ["resolves"], proof: "gate" }
    expect(services).toMatchObject([
      {
        name: "dns_one",
        keys: { ...keys, nodes: ["a1", "a2"], require: ["resolves", "lvs-runs"] },
        resources: [{ address: "192.0.2.53/24", device: "eth0" }],
      },
      { name: "dns_two", keys: { ...keys, nodes: ["a2", "a1"] } },
      {
        name: "rented_address",
        keys: { proof: "watchdog" },
        resources: [{ kind: "command", stop: ["/bin/true"] }],
      },
    ])
    expect(checks).toMatchObject([
      { name: "resolves", interval_ms: 5000, fall: 1, rise: 1 },
      { name: "lvs-runs" },
    ])
    expect(todo).toMatch(/virtual_server is not imported.*no script that undoes/s)
  })
})

describe("files as people write them", () => {
  const expected = imported([instance()]).draft

  it.each(Object.entries(spellings))("%s", (_, files) => {
    expect(fromFolder(files).draft.services).toEqual(expected.services)
  })

  it("a byte order mark", () => {
    expect(fromFolder({ "main.conf": `\uFEFF${instance()}` }).draft).toEqual(expected)
  })

  it.each(["/etc/keepalived/conf.d/*.conf", "/usr/local/etc/keepalived/conf.d/web.conf"])(
    "include %s in a copy from another machine",
    (pattern) => {
      const { draft, ledger } = fromFolder({
        "main.conf": `include ${pattern}`,
        "conf.d/web.conf": instance(),
      })
      expect(draft).toEqual(expected)
      expect(ledger.at(-1)?.file).toMatch(/conf\.d\/web\.conf$/)
    },
  )

  it("one file with lines for each host", () => {
    const shared = instance("@a1 priority 90\n@^a1 priority 120\n@other nopreempt")
    const { service, todo, ledger } = draftOf(shared, shared)
    expect(service?.keys).toMatchObject({ nodes: ["a2", "a1"], failback_after_s: 1 })
    expect(todo).toContain("@other")
    expect(ledger).toContain("lost @ -> not needed: the line is for another host")
  })

  const doubling = Array.from({ length: 14 }, (_, n) => `$V${n}=${`\${V${n + 1}}`.repeat(9)}`).join("\n")
  const chain = Object.fromEntries(Array.from({ length: 20 }, (_, n) => [`${n}`, `include ${n + 1}`]))

  it.each([
    [{ "main.conf": instance("priority {{ priority }}") }, "main.conf:8: found a template"],
    [{ "main.conf": "include /etc/keepalived/conf.d/*" }, "main.conf:1: include matches no file"],
    [{ "main.conf": "include /dev/zero" }, "main.conf:1: include matches no file"],
    [{ "main.conf": "include *.conf" }, "includes itself"],
    [{ "main.conf": `include ${"{a,b}".repeat(30)}` }, "more than 1000 alternatives"],
    [{ "main.conf": "include 0", ...chain }, "more than 16 files deep"],
    [{ "main.conf": "include a\n".repeat(1_001), a: "" }, "more than 1000 files"],
    [{ "main.conf": "a {\n".repeat(17) }, "main.conf:17: blocks more than 16 deep"],
    [{ "main.conf": "$A=$B\n$B=$A\n$A" }, "main.conf:3: variables or conditions more than 16 deep"],
    [{ "main.conf": `${doubling}\n$V0` }, "main.conf:15: more than 4194304 characters"],
    [{ "main.conf": "global_defs {\n}" }, "found no vrrp_instance"],
  ])("error %#", (files, message) => {
    expect(() => fromFolder(files)).toThrow(message)
  })
})

describe("meanings", () => {
  it.each([
    ["nopreempt", undefined],
    ["nopreempt\nstate MASTER", 1],
    ["preempt_delay 2.5", 3],
    ["priority 100", undefined],
  ])("the failback with %j is %s", (lines, seconds) => {
    expect(draftOf(instance(lines, { priority: 150 }), instance()).service?.keys.failback_after_s).toBe(
      seconds,
    )
  })

  it.each([
    ["killall -0 haproxy", ["/usr/bin/env", "killall", "-0", "haproxy"]],
    ["/bin/grep 'a b;#' /x", ["/bin/grep", "a b;#", "/x"]],
    ["/bin/curl http://h/?a=1&b=2", ["/bin/curl", "http://h/?a=1&b=2"]],
    ["/bin/ss -l | grep :80", ["/bin/ss", "-l", "|", "grep", ":80"]],
    ["/bin/x /b* $(id) a;b", ["/bin/x", "/b*", "$(id)", "a;b"]],
    ["</dev/tcp/127.0.0.1/22", ["/bin/bash", "-c", "</dev/tcp/127.0.0.1/22", "sh"]],
  ])("the script %s", (script, run) => {
    expect(draftOf(tracking(script)).checks[0]?.run).toEqual(run)
  })

  it("says that a weight was too small to move anything", () => {
    const { ledger, service } = draftOf(
      tracking("/bin/x", "weight 2", { priority: 150 }),
      tracking("/bin/x", "weight 2"),
    )
    expect(service?.keys).toMatchObject({ prefer: undefined, require: ["keepalived-not-stopped"] })
    expect(ledger).toMatch(/kept .*well -> watch well/)
  })

  it("a master without a priority has the highest", () => {
    const master = instance("state MASTER").replace("priority 100", "")
    expect(draftOf(instance("", { priority: 200 }), master).service?.keys.nodes).toEqual(["a2", "a1"])
  })

  it("says that keepalived ignored a script that is defined after its use", () => {
    const { ledger } = draftOf(`${instance("track_script { late }")}vrrp_script late { script /bin/x }`)
    expect(ledger).toMatch(/^lost .*late -> .*defined only after/m)
  })

  it("an address that is listed twice is imported once", () => {
    const { service } = draftOf(instance("virtual_ipaddress_excluded { 10.0.0.57/24 }"))
    expect(service?.resources).toMatchObject([{ address: "10.0.0.57/24" }])
  })

  it("the largest weight comes first", () => {
    const { service } = draftOf(instance("track_interface {\neth1 weight 5\neth2 weight -50\neth3\neth0\n}"))
    expect(service?.keys).toMatchObject({
      prefer: ["eth2-carrier", "eth1-carrier"],
      require: ["eth3-carrier"],
    })
  })

  const passes = (text: string): boolean => {
    const [program = "", ...words] = [draftOf(text).checks[0]?.run].flat().map(String)
    return spawnSync(program, words).status === 0
  }

  it.each([
    ["pgrep -f NAME", "", false],
    ["/usr/bin/pgrep -f NAME", "weight 0 reverse", true],
    ["pgrep -f 'NAME x'", "weight 0 reverse", true],
    ["pgrep -f NAME|node", "", true],
    ["pgrep -f node", "weight 0 reverse", false],
    ["/no/such/script", "weight 0 reverse", false],
  ])("%s with %j does not find its own wrapper", (script, keys, expected) => {
    expect(passes(tracking(script.replace("NAME", `absent-${process.pid}`), keys))).toBe(expected)
  })

  it.each([
    ["no-such-program -x", "", 1],
    ["/no/such", "weight 0 reverse", 1],
    ["/no/pgrep -f x", "weight 0 reverse", 1],
    ["true", "weight 0 reverse", 0],
  ])("the preflight looks behind the wrapper of %s with %j", (script, keys, count) => {
    expect(wrappedProblems([draftOf(tracking(script, keys)).checks[0]?.run].flat().map(String))).toHaveLength(
      count,
    )
  })

  it.each([
    ["/no/such > /dev/null", 1],
    ["/no/such || /bin/true", 0],
  ])("the preflight looks into sh -c %j", (script, count) => {
    expect(wrappedProblems(["/bin/sh", "-c", script])).toHaveLength(count)
  })

  it("asks about slow and missing notify scripts, different addresses and flapping", () => {
    const text = instance("notify_master /bin/a\nnotify_backup /bin/a\nnotify_fault /bin/b")
    const { todo } = draftOf(text, text.replace("10.0.0.57", "10.0.0.58"))
    for (const part of ["kills it after 20 s", "calls notify_backup in their place", "different addresses"])
      expect(todo).toContain(part)
    const flapping = draftOf(tracking("/bin/x", "raise 3", { priority: 150 }), tracking("/bin/x"))
    expect(flapping.todo).toContain("may flap")
    expect(flapping.ledger).toContain("raise -> unknown")
  })

  it("reverse negates the check", () => {
    expect(["/bin/true", "/bin/false"].map((each) => passes(tracking(each, "weight 0 reverse")))).toEqual([
      false,
      true,
    ])
  })

  it.each([
    ["0\n", true],
    ["", true],
    ["1\n", false],
    ["-20", false],
  ])("a tracked file with %j passes: %s", (content, expected) => {
    const file = join(temporaryDirectory(), "it's; here")
    writeFileSync(file, content)
    expect(passes(`track_file f {\nfile "${file}"\nweight 0\n}\n${instance("track_file {\nf\n}")}`)).toBe(
      expected,
    )
  })

  it("a notify script gets keepalived's arguments, and keeps its user", () => {
    const { service } = draftOf(`global_defs {\nscript_user nobody\n}\n${instance('notify "/bin/tell all"')}`)
    const words = ["/sbin/runuser", "-u", "nobody", "--", "/bin/tell", "all", "INSTANCE", "web"]
    expect(service?.resources[1]).toMatchObject({
      start: [...words, "MASTER", "100"],
      stop: [...words, "BACKUP", "100"],
      fault: [...words, "FAULT", "100"],
      shutdown: [...words, "STOP", "100"],
      notify: true,
    })
    expect(service?.keys.proof).toBe("watchdog")
  })

  it("nodes may name an instance and its interface differently, and have scripts of their own", () => {
    const { services } = draftOf(
      instance(),
      instance("notify_master /bin/x", { name: "other" }).replace("eth0", "ens3"),
    )
    expect(services).toMatchObject([
      {
        resources: [
          { address: "10.0.0.57/24", device: undefined },
          { kind: "command", nodes: ["a2"] },
        ],
      },
    ])
  })

  it("a node without unicast_src_ip has the address that its peers send to", () => {
    const files = ["10.0.0.2", "10.0.0.1"].map((peer) => instance(`unicast_peer {\n${peer}\n}`))
    expect(imported(files, new Map()).draft.nodes.map((node) => node.links)).toEqual([
      ["10.0.0.1"],
      ["10.0.0.2"],
    ])
  })

  it("an instance without address and script is a service without resources", () => {
    expect(draftOf("vrrp_instance leader {\ninterface eth0\n}").service?.resources).toEqual([])
  })

  it.each([
    ['notify "/bin/x --password y"', "password"],
    ["track_bfd {\nx\n}", "track_bfd"],
    ["vrf red", "vrf"],
    ["virtual_ipaddress {\n~SEQ(N, 1, 3) 10.1.0.$N\n}", "~SEQ"],
    ["virtual_ipaddress {\n10.0.0.58\n}", "10.0.0.58"],
  ])("%j is refused, which holds back its service and no other", (lines, name) => {
    const { services, ledger } = draftOf(instance("", { name: "other", id: 8 }) + instance(lines))
    expect(services.map(({ keys }) => keys.mode)).toEqual([undefined, "manual"])
    expect(ledger).toMatch(new RegExp(`^refused vrrp_instance web: .*${name}`, "m"))
  })

  it.each([
    "killall -0 keepalived",
    "/bin/systemctl is-active keepalived.service",
    "test -f /run/keepalived.pid",
  ])("%j gets a stand-in", (script) => {
    expect(draftOf(tracking(script)).checks).toMatchObject([{ keepalived: true }])
    expect(draftOf(tracking("killall -0 nginx")).checks[0]?.keepalived).toBeUndefined()
  })

  it.each([
    [instance().slice(0, -2), "has no }"],
    [`${instance()}}`, "closes no block"],
    [instance() + instance(), "same name as an earlier block"],
    [instance('notify "/bin/x'), "is not closed"],
    [instance("notify /bin/x 10.0.0.1 b c"), "not a valid name"],
    [instance("notify /bin/x a b c"), "are its user and group"],
    [instance("priority HIGH"), "the default applies"],
    [instance("virtual_ipaddress {\n10.0.0.570\n}"), "not an IP address"],
    [instance("unicast_peer {\npeer\n}"), "no node has this link"],
    [instance("virtual_rules {\nfrom 10.0.0.0/8 table 1\n}"), "ip rule"],
    [instance("virtual_routes {\nblackhole 10.1.0.0/16\n}"), "ip route"],
    [instance().replace("/24", "/24 10.0.0.9"), "is not an option"],
    [`vrrp_sync_group g {\ngroup {\nweb\nmissing\n}\n}\n${instance()}`, "without missing"],
    [tracking("/bin/x", "user $root"), "not a valid name"],
    [instance("track_script well"), "only the names in { }"],
    [tracking("exit 0"), "shell syntax"],
  ])("odd line %# is reported, and the service stays", (text, reason) => {
    const { service, todo } = draftOf(text)
    expect(service?.resources[0]).toMatchObject({ address: "10.0.0.57/24" })
    expect(service?.keys.mode).toBeUndefined()
    expect(todo).toContain(reason)
  })

  it.each([
    ["", "3.61"],
    ["advert_int 3", "9.61"],
    ["advert_int 3\nversion 3", "10.83"],
    ["priority 250\ndown_timer_adverts 5", "5.02"],
  ])("with %j, the draft tolerates %s s", (lines, seconds) => {
    const { timings, todo } = draftOf(instance(lines))
    expect(todo).toContain(`after ${seconds} s of silence`)
    expect(Number(timings?.misses) * Number(timings?.retransmit_ms)).toBeGreaterThanOrEqual(
      Number(seconds) * 1_000,
    )
  })

  it.each([
    [
      "root\nb@c.org",
      [
        "quorumbeat alerts add mail 'smtp+plain://10.1.1.1:26' 'from=quorumbeat@a1' 'to=root@localhost,b@c.org'",
      ],
    ],
    ["sysadmin@firewall.loc", []],
  ])("mail to %j", (to, commands) => {
    const text = `global_defs {\nsmtp_server 10.1.1.1 26\nnotification_email {\n${to}\n}\n}\n${instance()}`
    expect(imported([text]).commands).toEqual(commands)
  })

  it("refuses a standby as a real server with direct routing", () => {
    const text = `${instance()}virtual_server 10.0.0.57 80 {\nlb_kind DR\nreal_server 10.9.0.2 80 {\n}\n}`
    expect(draftOf(text).ledger).toMatch(/^refused .*the gate blocks/m)
    expect(draftOf(text).service?.keys.mode).toBe("manual")
    expect(draftOf(instance(), text).ledger).not.toContain("refused")
  })

  it("calls only those kinds of settings kept that are compared with the real keepalived", () => {
    const text = `${habitFiles["keepalived.conf"]}`.replace(
      "include checks.conf",
      () => `${habitFiles["checks.conf"]}`,
    )
    const { ledger } = draftOf(text.replaceAll("10.0.0.", "10.9.0."), text.replaceAll("10.0.0.", "10.9.0."))
    for (const kind of comparedKinds) expect(ledger).toMatch(new RegExp(`^kept ([^>\\n]*: )?${kind} `, "m"))
    for (const [name, { ours }] of Object.entries(habits))
      if (ours !== undefined) expect(ledger).toContain(`changed vrrp_instance ${name}: track_script`)
    const uncompared = `vrrp_track_process p {\nprocess p\n}\n${instance("track_process {\np\n}")}`
    expect(draftOf(uncompared).ledger).not.toMatch(/^kept .*process/m)
  })

  it("a node whose only address is invalid does not prevent the draft", () => {
    expect(draftOf(instance(), instance().replace(".57", ".x")).service?.keys.mode).toBe("manual")
  })

  it("refuses the 33rd service", () => {
    const many = draftOf(Array.from({ length: 33 }, (_, id) => instance("", { name: `v${id}`, id })).join(""))
    expect(many.services).toHaveLength(32)
    expect(many.ledger).toContain("refused vrrp_instance v32")
  })
})

describe("passwords", () => {
  it.each([
    instance('authentication {\nauth_pass hun{ter"2 hunter\n}'),
    instance("authentication { auth_type PASS auth_pass hunter2 }"),
    instance("authentication {\nauth_pass\nhunter2\n}"),
    `$DB_PASS=hunter2\n${tracking("/bin/check $DB_PASS ")}`,
    ...[
      "/usr/bin/mysqladmin -uroot -phunter2 ping",
      "/usr/bin/redis-cli -a hunter2 ping",
      "/usr/bin/curl -su admin:hunter2 http://h/",
      "/usr/bin/curl http://admin:hunter2@h/",
      "/usr/bin/curl -H 'Authorization: hunter2' http://h/",
      "PGPASSWORD=hunter2 psql",
      "/bin/check --password hunter2",
      "/usr/bin/curl -d up https://hooks.example.org/services/T0/B0/hunter2",
      "/usr/bin/curl -d up https://chat.example.org/api/webhooks/1/hunter2",
    ].flatMap((script) => [tracking(script), instance(`notify_master "${script}"`)]),
  ])("%# is in no output", (text) => {
    expect(JSON.stringify(imported([text]))).not.toContain("hunter")
  })
})

describe("properties", () => {
  const lines = [sample("proxy"), sample("router"), sample("dns")].flatMap((text) => text.split("\n"))
  const word = fc.stringMatching(/^[a-z][a-z_]{2,12}$/).filter((each) => !each.startsWith("include"))
  const settings = lines.map((line) => line.trim()).filter((line) => /^[a-z][^{}]*$/.test(line))

  it("no keyword of the input is missing from the ledger", async () => {
    const additions = fc.array(fc.tuple(fc.nat(), fc.oneof(word, fc.constantFrom(...settings))), {
      maxLength: 6,
    })
    await fc.assert(
      fc.property(fc.constantFrom("proxy", "router", "dns" as const), additions, (name, more) => {
        const input = sample(name).split("\n")
        for (const [at, line] of more) input.splice(at % input.length, 0, line)
        const result = attempt(input.join("\n"))
        fc.pre(result !== undefined)
        for (const [index, line] of input.entries()) {
          const [keyword] = /^[^\s#!{}=]+/.exec(line.trim()) ?? []
          if (keyword === undefined) continue
          const listed = result.ledger
            .filter((entry) => entry.line === index + 1)
            .map(({ setting }) => setting)
          expect(
            listed.some((each) => each.includes(keyword) || each.endsWith("authentication: (hidden)")),
            line,
          ).toBe(true)
        }
      }),
      { numRuns: 300 },
    )
  })

  it("a damaged file gives a valid draft or an error with its line, and never the password", async () => {
    const piece = fc.constantFrom("{", "}", '"', "'", "\n", " ", "$", "@", "#", "\\", "9", "/", "")
    const edits = fc.array(fc.tuple(fc.nat(), fc.nat(3), piece), { maxLength: 4 })
    await fc.assert(
      fc.property(fc.constantFrom("proxy", "router", "dns" as const), edits, (name, all) => {
        const [before = "", after] = sample(name).split("auth_pass example")
        const damaged = (text: string): string =>
          all.reduce(
            (rest, [at, length, put]) =>
              rest.slice(0, at % rest.length) + put + rest.slice((at % rest.length) + length),
            text,
          )
        const result = attempt(
          after === undefined ? damaged(before) : `${damaged(before)}\nauth_pass hunter2\n${damaged(after)}`,
        )
        if (result === undefined) return
        expect(JSON.stringify(result)).not.toContain("hunter2")
        expect(readEditedText(draftText(result.draft))).toMatchObject({ kind: "ok" })
      }),
      { numRuns: 300 },
    )
  })

  it("any text stays text in the draft, also in its comments", async () => {
    await fc.assert(
      fc.property(
        fc.string({ unit: "binary" }),
        fc.constantFrom("", "\n[x]", "\r", '"', "\x7f"),
        (start, end) => {
          const text = start + end
          const services = [{ name: "s", keys: {}, notes: [text], resources: [{ start: [text] }] }]
          const plain = plainOfText(
            draftText({ cluster: "c", nodes: [], checks: [], fences: [], services, questions: [text] }),
          )
          expect(plain).toEqual({
            cluster: "c",
            version: 1,
            site: [{ name: "main" }],
            service: [{ name: "s", resource: [{ start: [text] }] }],
          })
        },
      ),
    )
  })

  /** Undefined after an error that names its line. */
  function attempt(text: string): Imported | undefined {
    try {
      return imported([text])
    } catch (cause) {
      if (!(cause instanceof CommandFailure)) throw cause
      expect(cause.message).toMatch(/^a1:\d+: |no vrrp_instance/)
      expect(cause.message).not.toContain("hunter2")
      return undefined
    }
  }
})

it("asks to review a notify script that keepalived could not run", () => {
  const questionsWith = (firstLine: string): string =>
    fromFolder({
      "main.conf": instance("notify /etc/keepalived/n.sh"),
      "n.sh": `${firstLine}\ntrue\n`,
    }).draft.questions.join()
  expect(questionsWith("#/bin/bash")).toContain("never ran it")
  expect(questionsWith("#!/bin/bash")).not.toContain("never ran it")
})
