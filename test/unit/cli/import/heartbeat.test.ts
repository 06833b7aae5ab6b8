import { describe, expect, it } from "vitest"
import { BlockDevices } from "../../../../node-agent/cli/import/block-devices.ts"
import type { Imported } from "../../../../node-agent/cli/import/draft.ts"
import { draftText } from "../../../../node-agent/cli/import/draft-text.ts"
import {
  type HeartbeatFiles,
  translateHeartbeat,
} from "../../../../node-agent/cli/import/heartbeat/translate.ts"
import { toleratedPause } from "../../../../node-agent/cli/import/profile.ts"
import { readEditedText } from "../../../../node-agent/host/files/toml-file.ts"
import { valid } from "../../../../node-agent/host/output.ts"

interface Options extends Partial<HeartbeatFiles> {
  readonly links?: Readonly<Record<string, readonly string[]>>
}

const address = "10.0.0.50/24"
const ipfail = "respawn hacluster /usr/lib/heartbeat/ipfail"

/** Throws unless the draft is a valid file. */
function imported(haCf: string, haresources = `a ${address}`, options: Options = {}) {
  const { links = { a: ["10.0.0.1"], b: ["10.0.0.2"] }, ...others } = options
  const files = {
    haCf: { file: "ha.cf", text: `${haCf}\nnode a b` },
    haresources: () => ({ file: "haresources", text: haresources }),
    scripts: undefined,
    ...others,
  }
  const { draft, ledger } = translateHeartbeat(files, new Map(Object.entries(links)))
  return { draft, ledger, config: valid(readEditedText(draftText(draft))) }
}

const servicesOf = (haresources: string, options?: Options) =>
  imported("", haresources, options).draft.services
const linksOf = ({ draft }: Imported) => draft.nodes.map(({ links }) => links.join(" "))
const second = (text: string) => ({ node: "b", file: "b.cf", text })
const verdictsOf = ({ ledger }: Imported, end: string) =>
  ledger.filter(({ setting }) => setting.endsWith(end)).map(({ verdict }) => verdict)

describe("ha.cf", () => {
  it("takes each node's addresses from its peer's file, and pairs the networks", () => {
    const options = { links: {}, second: second("ucast eth1 10.1.0.1\nucast eth0 10.0.0.1") }
    const result = imported("ucast eth0 10.0.0.2\nucast eth1 10.1.0.2", undefined, options)
    expect(linksOf(result)).toEqual(["10.1.0.1 10.0.0.1", "10.1.0.2 10.0.0.2"])
  })

  it("says that it guesses whose address is whose in a shared file, unless --link tells", () => {
    const text = "ucast eth0 10.0.0.1\nucast eth0 10.0.0.2"
    const guessed = imported(text, undefined, { links: {} })
    expect(linksOf(guessed)).toEqual(["10.0.0.1", "10.0.0.2"])
    expect(verdictsOf(guessed, "ucast")).toEqual(["changed", "changed"])
    expect(linksOf(imported(text, undefined, { links: { a: ["10.0.0.2"] } }))).toEqual([
      "10.0.0.2",
      "10.0.0.1",
    ])
  })

  it.each([
    "bcast eth0",
    "mcast eth0 225.0.0.1 694 1 0",
    "ucast eth0 b",
    "ucast eth0 10.0.0.2",
    "serial /dev/ttyS0",
  ])("asks for the addresses with only %s", (line) => {
    expect(() => imported(line, undefined, { links: {} })).toThrow("--link a=ADDRESS --link b=ADDRESS")
  })

  it("gives a serial line each node's device, and the speed that precedes it", () => {
    const result = imported("serial /dev/ttyS0\nbaud 9600", undefined, {
      second: second("serial /dev/ttyS1"),
    })
    expect(linksOf(result)).toEqual(["10.0.0.1 serial:/dev/ttyS0,19200", "10.0.0.2 serial:/dev/ttyS1,19200"])
    expect(verdictsOf(imported("baud 2400\nserial /dev/ttyS0"), "serial")).toEqual(["lost"])
  })

  it.each([
    ["", 30_000],
    ["deadtime 100ms", 100],
    ["deadtime 1.5", 1_500],
    ["deadtime 10", 10_000],
    ["deadtime 120", 55_000],
  ])("tolerates the pause of '%s', also with a slow serial line and a watchdog", (line, pause) => {
    for (const more of ["", "serial /dev/ttyS0", "baud 9600\nserial /dev/ttyS0"]) {
      const { config } = imported(`${line}\n${more}\nwatchdog /dev/watchdog1`)
      expect(toleratedPause(config.timings)).toBeGreaterThanOrEqual(pause)
      expect(toleratedPause(config.timings)).toBeLessThan(pause + 1_000)
      expect(config.nodes[1]?.watchdog?.device).toBe("/dev/watchdog1")
    }
  })

  it.each([
    ["", 1, 0],
    ["auto_failback legacy", 1, 0],
    ["auto_failback on", 1, 2],
    ["auto_failback No", undefined, 2],
    ["nice_failback on", undefined, 2],
    ["nice_failback off", 1, 0],
  ])("'%s' decides the failback, and whether ipfail runs", (line, failback, checks) => {
    const { draft } = imported(`${line}\n${ipfail}\nping 10.0.0.9\nping_group wan 10.0.0.7 10.0.0.8`)
    expect(draft.services[0]?.keys.failback_after_s).toBe(failback)
    expect(draft.services[0]?.keys.prefer ?? []).toHaveLength(checks)
  })

  it("makes no check of a ping node without ipfail", () => {
    expect(imported("auto_failback on\nping 10.0.0.9").draft.checks).toEqual([])
  })

  it("relies on fence devices only if they cover both nodes", () => {
    const lines = ["a", "b"].map((node) => `stonith_host * external/ipmi ${node} bmc-${node} admin x lanplus`)
    const { draft } = imported(lines.join("\n"), `a ${address} nginx`)
    expect(draft.fences[1]).toMatchObject({ nodes: ["b"], parameters: { ip: "bmc-b", lanplus: "1" } })
    expect(draft.services[0]?.keys.proof).toBe("operator")
    expect(imported(lines[0] ?? "", `a ${address} nginx`).draft.services[0]?.keys.proof).toBe("watchdog")
  })

  it.each([
    ["crm on", "import pacemaker"],
    ["pacemaker respawn", "import pacemaker"],
    ["deadtime 1,5", "ha.cf:1: expected a time"],
    ["auto_failback of", "ha.cf:1: expected on or off"],
  ])("stops at %s", (line, message) => {
    expect(() => imported(line)).toThrow(message)
  })
})

describe("haresources", () => {
  it.each([
    ["10.0.0.50", "10.0.0.50/32", undefined, true],
    ["10.0.0.50/255.255.0.0", "10.0.0.50/16", undefined, false],
    ["IPaddr::10.0.0.50/24/eth0:1", address, "eth0", true],
    ["IPaddr2::10.0.0.50/26/eth0.5/10.0.0.63", "10.0.0.50/26", "eth0.5", false],
    ["IPaddr::10.0.0.50/24/10.0.0.50", address, undefined, true],
    ["IPv6addr::fd00::50/64/eth1", "fd00::50/64", "eth1", false],
  ])("reads %s", (word, address, device, needsReview) => {
    const { draft, ledger } = imported("", `B ${word}`)
    expect(draft.services).toMatchObject([
      { keys: { nodes: ["b", "a"], proof: "gate" }, resources: [{ address, device }] },
    ])
    expect(ledger.at(-1)?.verdict).toBe("changed")
    expect(!ledger.at(-1)?.isNeedless).toBe(needsReview)
  })

  it("puts DRBD first, and names the service after its program", () => {
    expect(
      servicesOf(
        `a ${address} drbddisk::r0 LVM::vg Filesystem::/dev/vg/lv::/srv::ext4 killnfsd nfs Delay::3::0 MailTo::a@b.example::NFS`,
      ),
    ).toMatchObject([
      {
        name: "nfs",
        keys: { replicas: true, proof: "watchdog" },
        resources: [
          { parameters: { drbd_resource: "r0" } },
          { address },
          { parameters: { volgrpname: "vg" } },
          { parameters: { device: "/dev/vg/lv", directory: "/srv", fstype: "ext4" } },
          { start: ["/etc/ha.d/resource.d/killnfsd", "start"] },
          { unit: "nfs.service" },
          { parameters: { startdelay: "3", stopdelay: "0", mondelay: "0" } },
          { parameters: { email: "a@b.example", subject: "NFS" } },
        ],
      },
    ])
  })

  it.each([
    ["/dev/drbd0", "gate"],
    ["/dev/sdb1", "watchdog"],
    ["/dev/drbdpool/lv", "watchdog"],
  ])("fences DRBD and a mount of %s by the %s", (device, proof) => {
    expect(servicesOf(`a ${address} drbddisk::r0 Filesystem::${device}::/srv`)[0]?.keys.proof).toBe(proof)
  })

  it.each([
    ["a", "r0", "gate"],
    ["a", "r1", "watchdog"],
    ["laptop", "r0", "watchdog"],
  ])("on %s, fences drbddisk::%s and a volume group on r0 by the %s", (host, disk, proof) => {
    const devices = new BlockDevices(host)
    devices.isVolumeGroupOn = (group, resource) => group === "vg" && resource === "r0"
    devices.isDeviceOn = (device, resource) => device === "/dev/vg/lv" && resource === "r0"
    const line = `a drbddisk::${disk} LVM::vg Filesystem::/dev/vg/lv::/srv ${address}`
    expect(servicesOf(line, { devices })[0]?.keys.proof).toBe(proof)
  })

  it("looks for scripts in resource.d first, and keeps their arguments as text", () => {
    const scripts = new Map([
      ["own", "own"],
      ["web", "../../init.d/nginx"],
    ])
    expect(servicesOf("a own own::$(id)::b;c web cron vpn::office", { scripts })[0]?.resources).toMatchObject(
      [
        { start: ["/etc/ha.d/resource.d/own", "start"] },
        { start: ["/etc/ha.d/resource.d/own", "$(id)", "b;c", "start"] },
        { unit: "nginx.service" },
        { unit: "cron.service" },
        { start: ["/etc/init.d/vpn", "office", "start"] },
      ],
    )
  })

  it("keeps the lines of a node together, unless each has an address and a program", () => {
    const disk = (number: number) => `a drbddisk::r${number} Filesystem::/dev/drbd${number}::/d${number}\n`
    expect(
      servicesOf(`${disk(0)}${disk(1)}a ${address} mysql\nb 10.0.0.51 exim\nb 10.0.0.52 bind9`).map(
        ({ keys }) => keys.only_with,
      ),
    ).toEqual([undefined, ["d0"], ["d0", "d1"], undefined, undefined])
  })

  it.each(["isc-dhcp-server", "xendomains"])("does not trust the gate with %s on DRBD", (script) => {
    expect(servicesOf(`a ${address} drbddisk::r0 ${script}`)[0]?.keys.proof).toBe("watchdog")
  })

  it.each([
    ["nginx", 1],
    ["Filesystem::nas:/keys::/srv/keys::nfs", 1],
    ["MailTo::root", 2],
    ["own::x", 2],
  ])("with %s on two lines, imports %i", (word, count) => {
    expect(servicesOf(`a ${address} ${word}\nb 10.0.0.51 ${word}`)).toHaveLength(count)
  })

  it("does not start a program whose disk is refused", () => {
    expect(servicesOf(`a drbddisk\na ${address} mysql`)).toMatchObject([{ keys: { mode: "manual" } }])
  })

  it.each([
    "c 10.0.0.51",
    "a",
    "IPaddr::10.0.0.51 nginx",
    "a 10.0.0.256",
    "a 127.0.0.1/8",
    "a ../x",
    "a Filesystem::/dev/sdb",
    "a Delay::soon",
    "a drbddisk::r0 drbddisk::r1",
    "a Filesystem::/dev/sdb::/srv::ocfs2",
  ])("refuses '%s', and keeps the other lines", (line) => {
    const { draft, ledger } = imported("", `${line}\na ${address}`)
    expect(draft.services).toMatchObject([{ name: "ip-10.0.0.50", keys: { mode: undefined } }])
    const own = ledger
      .filter(({ file, line }) => file === "haresources" && line === 1)
      .map(({ verdict }) => verdict)
    expect(own).toContain("refused")
    expect(own).not.toContain("kept")
  })

  it.each([
    `a \\\r\n\t${address} \\\r\n nginx\r\n`,
    `# old \\\n\n  a\t${address} \\ \n\\\nnginx # web`,
    `\ufeffa\u00a0${address} ngi\\\nnx \\`,
  ])("reads %j like one plain line", (text) => {
    expect(servicesOf(text)).toEqual(servicesOf(`a ${address} nginx`))
  })
})

it("lists every line, and prints no password", () => {
  const haCf = [
    "stonith_host * baytech 10.0.0.3 admin hunter2",
    "stonith_host a external/ipmi b 10.0.0.4 admin hunter2 lan",
    "hunter2",
    "env KEY=hunter2",
    "respawn root /bin/x hunter2",
    "stonith apcmaster /etc/apc",
    "crm off",
  ]
  const haresources = [
    "a \\",
    "Filesystem:://nas/x::/srv::cifs::password=hunter2",
    "a own::--password::hunter2",
    "1 sha1 hunter2",
    `b ${address}`,
  ]
  const { draft, ledger } = imported(haCf.join("\n"), haresources.join("\n"))
  expect(new Set(ledger.map(({ file, line }) => `${file}:${line}`)).size).toBe(
    haCf.length + 1 + haresources.length,
  )
  expect(JSON.stringify([draft, ledger])).not.toContain("hunter2")
  expect(draft.services).toHaveLength(1)
})
