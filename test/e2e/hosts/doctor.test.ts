// `quorumbeat doctor` on real machines: firewalls as ufw, firewalld and administrators write them, and a path that drops large frames.

import { spawnSync } from "node:child_process"
import { join } from "node:path"
import { afterEach, describe, expect, it } from "vitest"
import type { Row } from "../../../node-agent/cli/doctor/doctor.ts"
import { useLab } from "../lab.ts"

const lab = useLab({
  name: "doctor",
  sites: [{ name: "a", nodes: ["a1", "a2"] }],
  hasWitness: false,
  // The second network keeps the ring together while the first one is broken.
  machines: { interfaces: (host) => [[`10.97.0.${host}/24`], [`fd97::${host}/64`]] },
  links: 2,
})

const fixtures = join(import.meta.dirname, "../../fixtures/firewalls")
const shell = (command: string): string => lab.agent("a1").machine.run("sh", "-ec", command)

function doctor(check: string, ...more: readonly string[]): { status: number | null; rows: readonly Row[] } {
  const { machine, node } = lab.agent("a1")
  const place = [
    "--config",
    lab.cluster.layout.configFile,
    "--node",
    "a1",
    "--runtime-dir",
    node.runtimeDirectory,
  ]
  const [program = "", ...words] = [
    ...machine.inside,
    process.execPath,
    lab.program,
    "doctor",
    "--json",
    "--only",
    check,
    ...place,
    ...more,
  ]
  const { status, stdout } = spawnSync(program, words, { encoding: "utf8" })
  return { status, rows: JSON.parse(stdout) }
}

const chain = (rules: string): string =>
  `nft 'table inet f { chain input { type filter hook input priority 0; ${rules}; }; }'`
const usual =
  "ct state vmap { established : accept, related : accept, invalid : drop }; iif lo accept; tcp dport 22 accept"

describe("the firewall check", () => {
  afterEach(() => void shell("nft flush ruleset"))

  // The last column is the rule that ufw or firewalld adds for the advised command.
  it.each([
    [
      "ufw",
      `iptables-restore ${fixtures}/ufw.rules`,
      /^ufw prepend allow \d+\/udp$/,
      "iptables -I ufw-user-input -p udp --dport PORT -j ACCEPT",
    ],
    [
      "firewalld",
      `nft -f ${fixtures}/firewalld.nft`,
      /^firewall-cmd --zone=internal --add-port=\d+\/udp && /,
      "for zone in internal public; do nft add rule inet firewalld filter_IN_$zone\\_allow udp dport PORT accept; done",
    ],
    [
      "nftables with policy drop",
      chain(
        `policy drop; ${usual}; ip protocol icmp accept; icmpv6 type nd-neighbor-solicit accept; ip saddr 10.97.9.9 accept`,
      ),
      /^nft insert/,
      undefined,
    ],
    [
      "iptables with a final reject",
      "iptables -A INPUT ! -s 10.97.0.0/24 -j ACCEPT; iptables -A INPUT -j REJECT",
      /^iptables -I INPUT/,
      undefined,
    ],
  ])("finds the block of %s, and none after its advice was followed", (_name, install, advice, effect) => {
    shell(install)
    const blocks = doctor("firewall").rows.filter(({ unknown }) => unknown === undefined)
    expect(blocks[0]).toMatchObject({ verdict: "warn", fix: expect.stringMatching(advice) })
    for (const { found, fix = "" } of blocks)
      shell(effect?.replace("PORT", /UDP (\d+)/.exec(found)?.[1] ?? "") ?? fix.split(";")[0] ?? "")
    expect(doctor("firewall").rows).toMatchObject([{ verdict: "pass" }])
  })

  it("cannot tell if it does not understand the rule that blocks, or has no peer to ask", () => {
    shell(chain("ip protocol udp meta length > 1 drop"))
    const unknown = { verdict: "warn", unknown: true }
    expect(doctor("firewall")).toMatchObject({
      status: 0,
      rows: [{ ...unknown, found: expect.stringContaining("link 1 to a2") }],
    })
    shell("nft flush ruleset")
    expect(doctor("firewall", "--before-join")).toMatchObject({ status: 0, rows: [unknown] })
  })
})

it("finds a path that drops only large frames", () => {
  expect(doctor("path-mtu")).toMatchObject({ status: 0, rows: [{ verdict: "pass" }] })
  lab.machines.network.drop([{ from: "a1", to: "a2", link: 1, longerThan: 1_000 }])
  expect(doctor("path-mtu")).toMatchObject({
    status: 1,
    rows: [{ verdict: "fail", found: expect.stringMatching(/^link 2 to a2 answered/) }],
  })
})

describe("the gate check before the first start", () => {
  it("runs the packet test, and leaves the machine's ruleset alone", () => {
    const before = shell("nft list ruleset")
    expect(doctor("gate", "--before-join").rows).toMatchObject([{ verdict: "pass" }])
    expect(shell("nft list ruleset")).toBe(before)
  })

  it.each([
    ["sys_admin", /UNKNOWN +gate .*no network namespace .*EPERM/],
    ["net_raw", /WARN +gate +the packet test failed: .*EPERM/],
  ])("does not pass without the capability %s", (capability, finding) => {
    const command = `${process.execPath} ${lab.program} doctor --before-join --only gate --runtime-dir /nonexistent`
    expect(shell(`setpriv --bounding-set -${capability} --inh-caps -${capability} ${command}`)).toMatch(
      finding,
    )
  })
})
