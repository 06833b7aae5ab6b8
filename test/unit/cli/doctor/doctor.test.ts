/** Each check against recorded files and command output, once with a fault and once without. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, describe, expect, it, onTestFinished, vi } from "vitest"
import { fail, pass, resultOf, unknown, warn } from "../../../../node-agent/cli/doctor/check.ts"
import { checks } from "../../../../node-agent/cli/doctor/checks.ts"
import { linesOf, rowsOf } from "../../../../node-agent/cli/doctor/doctor.ts"
import { type Machine, machineAt } from "../../../../node-agent/cli/doctor/machine.ts"
import { differencesBetween } from "../../../../node-agent/cli/doctor/other-nodes.ts"
import { pathsOf } from "../../../../node-agent/cli/doctor/paths.ts"
import type { PortFindings } from "../../../../node-agent/control/clients/port-watch.ts"
import { drivers } from "../../../../node-agent/resources/drivers.ts"
import type { ReversePath } from "../../../../node-agent/resources/ip/routing.ts"
import { checkUnit } from "../../../../node-agent/resources/systemd/check.ts"
import type { StatusAnswer } from "../../../../node-agent/status/report/answer.ts"
import { err, ok } from "../../../../protocol/result.ts"
import { millis } from "../../../../protocol/units.ts"
import { showing } from "../../../support/drivers/shown-units.ts"
import { configOf } from "../../../support/layouts.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

const config = configOf("1x3")
const [self] = config.nodes
if (self === undefined) throw new Error("a cluster has nodes")

const database = { nodes: [self.id], resources: [{ kind: "postgresql", data: "/srv/db" }] }

interface Case {
  readonly id: string
  readonly finds: ReturnType<typeof resultOf>
  readonly says: RegExp
  readonly files?: Readonly<Record<string, string>>
  /** Output by command. */
  readonly programs?: Readonly<Record<string, string>>
  /** What `status` and `host` of the agent have. */
  readonly status?: object
  readonly host?: object
  readonly more?: Partial<Machine>
}

function onFast(scheduling: string, tick_ms: number | null): Pick<Case, "status" | "host"> {
  return {
    status: { configuration: { profile: "fast" }, node: { name: "n1" } },
    host: { scheduling, tick_ms },
  }
}

function machineOf({ files = {}, programs = {}, status, host, more }: Case): Machine {
  const paths = Object.keys(files)
  const agent = { age_ms: 0, status: { ...healthy.status, ...status }, host: { ...healthy.host, ...host } }
  return {
    read: (path) => files[path],
    list: (folder) => [
      ...new Set(
        paths.flatMap((path) =>
          path.startsWith(`${folder}/`) ? [path.slice(folder.length + 1).split("/")[0] ?? ""] : [],
        ),
      ),
    ],
    ask: async (...words) => programs[words.join(" ")],
    clock: async () => ({ clockSource: "ntp", clockDeviationMicros: 120 }),
    writeTimes: () => [1, 2, 3],
    freeSpace: () => 0.5,
    addressesOf: async () => ["192.0.2.9"],
    resolve: (path) => path,
    probe: async () => [],
    reversePath: async () => ok(undefined),
    askPrimary: async () => err("no answer"),
    testGate: async () => ({ kind: "passed", hasIpv6: true }),
    savedFirewall: async () => ({ files: 1, found: [], doubts: [] }),
    isRoot: true,
    interfaces: [{ name: "eth0", address: self?.links[0]?.host ?? "", port: 5405 }],
    stateDirectory: "/var/lib/quorumbeat",
    node: self && { config, self },
    agent: agent as unknown as StatusAnswer,
    ...more,
  }
}

const healthy = {
  status: {
    node: { name: "n1", standby: false },
    membership: "operational",
    rights: { voice: { held: true }, mandates: [] },
    configuration: { agreed: true },
    witness: { state: "none" },
    peers: [],
    sites: [],
    services: [],
    outlook: [],
    clock_problems: [],
    maintenance: false,
  },
  host: { gate: { kind: "none" }, sockets: [], realtime: [], clock: { rights: "raw", adjustment_ppm: 3 } },
}

const net = "/sys/class/net/eth0"
const cpu = "/sys/devices/system/cpu/cpu0"
const optic = (power: string, thresholds = "") => ({
  "ethtool -m eth0": `	Receiver signal average optical power     : 0.0010 mW / ${power} dBm\n${thresholds}`,
})
const thresholds = `	Laser rx power high alarm threshold       : 1.0000 mW / 0.00 dBm
	Laser rx power low alarm threshold        : 0.0100 mW / -20.00 dBm\n`
/** Every path has answered this many of four small and four full-size pings. */
const answered = (small: number, full: number): Partial<Machine> => ({
  probe: async () => pathsOf({ config, self }).map((path) => ({ ...path, sent: 4, small, full })),
})
const withConfig = (more: object): Partial<Machine> => ({ node: { self, config: { ...config, ...more } } })
const serviceWith = (resource: object, nodes = [self.id]) =>
  withConfig({ services: [{ name: "web", nodes, resources: [{ name: "r", ...resource }] }] })
/** The nodes answer with these statuses, in order. Others are silent. */
const healthPorts = (statuses: readonly number[], service = "web"): Partial<Machine> => ({
  ...withConfig({ services: [{ name: "web", nodes: config.nodes.map(({ id }) => id), healthPort: 8008 }] }),
  askPrimary: async (host) => {
    const index = config.nodes.findIndex(({ links }) => links[0]?.host === host)
    const [status, node] = [statuses[index], config.nodes[index]?.name]
    return status === undefined ? err("no answer") : ok({ status, body: JSON.stringify({ service, node }) })
  },
})
const running = (program: string) => ({
  kind: "command",
  start: [program],
  stop: [program],
  monitor: [program],
})
const fenceWith = (agent: string) =>
  withConfig({
    fences: [{ name: "pdu", agent, timeout: 20_000, parameters: {}, nodes: [{ node: config.nodes[1]?.id }] }],
  })
const [own, other] = config.nodes.map(({ links }) => links[0]?.host)
const routed = (device: string) => ({
  programs: Object.fromEntries(
    config.nodes.map(({ links }) => [`ip route get ${links[0]?.host} from ${own}`, `${other} dev ${device}`]),
  ),
  host: { sockets: [{ link: 0, options: [{ option: "device", got: "dummy0", reason: "" }] }] },
})
const reversePath = (filter: ReversePath["filter"], back?: Partial<ReversePath["back"]>) => ({
  more: {
    ...serviceWith({ kind: "ip", address: "10.1.0.50", prefix: 32, device: "vip0" }),
    reversePath: async () =>
      ok({
        ...{ device: "vip0", filter },
        ...(back && { back: { neighbours: "vip0", others: "vip0", hasOtherNetwork: false, ...back } }),
      }),
  },
})
const diskLink = (state: string, peerState = "alive") => ({
  host: { spare_links: [{ link: 1, address: "disk:/dev/sdb", reason: "" }] },
  status: {
    peers: [{ name: "n2", state: peerState, links: [{ link: 2, address: "disk:/dev/sdb", state }] }],
  },
})
const peer = { name: "n2", state: "alive", links: [{ link: 1, state: "up" }] }
const udp = (drops: number) => ({
  "/proc/net/udp": `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode ref pointer drops
  345: 0100000A:151D 00000000:0000 07 00000000:00000000 00:00000000 00000000     0        0 19182 2 0000000000000000 ${drops}`,
})

/** The name is relative to /usr/sbin, where fence agents are installed. */
function fenceAgent(): string {
  const directory = mkdtempSync(join(tmpdir(), "fence-"))
  afterAll(() => rmSync(directory, { recursive: true }))
  const path = join(directory, "fence_test")
  const metadata =
    '<resource-agent name="f"><parameters></parameters><actions><action name="status" timeout="5"/></actions></resource-agent>'
  writeFileSync(path, `#!/bin/sh\necho '${metadata}'\n`, { mode: 0o755 })
  return `../..${path}`
}

function portsOfWeb(findings: PortFindings): Partial<Machine> {
  return { servicePorts: async () => ({ kind: "ok", value: [["web", findings]] }) }
}

const cases: readonly Case[] = [
  { id: "gate", finds: "pass", says: /packet test passed/ },
  { id: "gate", finds: "warn", says: /lo is down/, files: { "/sys/class/net/lo/flags": "0x8" } },
  {
    id: "gate",
    finds: "fail",
    says: /failed: ENOENT/,
    more: {
      ...serviceWith({ kind: "port", protocol: "tcp", port: 80 }),
      testGate: async () => ({ kind: "failed", reason: "ENOENT" }),
    },
  },
  {
    id: "gate",
    finds: "unknown",
    says: /EPERM/,
    more: { testGate: async () => ({ kind: "unknown", reason: "EPERM" }) },
  },
  {
    id: "gate",
    finds: "fail",
    says: /blocks .*, retrying: why/,
    host: { gate: { kind: "missing", reason: "why", blocks: true } },
  },
  { id: "saved-firewall", finds: "pass", says: /do not contain/ },
  {
    id: "saved-firewall",
    finds: "unknown",
    says: /EACCES/,
    more: { savedFirewall: async () => ({ files: 0, found: [], doubts: ["EACCES"] }) },
  },
  { id: "ring-address", finds: "fail", says: /no interface has 10\./, more: { interfaces: [] } },
  { id: "ring-address", finds: "pass", says: /on eth0/ },
  {
    id: "separate-links",
    finds: "warn",
    says: /2 links use only eth0/,
    more: { node: { config, self: { ...self, links: [...self.links, ...self.links] } } },
  },
  {
    id: "separate-links",
    finds: "pass",
    says: /eth0, eth1/,
    more: {
      node: { config, self: { ...self, links: [...self.links, ...self.links] } },
      interfaces: ["eth0", "eth1"].map((name) => ({ name, address: own ?? "", port: 5405 })),
    },
  },
  ...(["", "the line was closed"] as const).map(
    (reason): Case => ({
      id: "spare-links",
      finds: reason === "" ? "unknown" : "fail",
      says: reason === "" ? /no peer has this link/ : /link 2, serial:\/dev\/ttyS0: the line was closed/,
      host: { spare_links: [{ link: 1, address: "serial:/dev/ttyS0", reason }] },
    }),
  ),
  ...(["ttyS0", "tty0"] as const).map(
    (name): Case => ({
      id: "serial-console",
      finds: name === "tty0" ? "pass" : "fail",
      says: name === "tty0" ? /not a kernel console/ : /\/dev\/ttyS0 is a kernel console/,
      files: { "/proc/cmdline": `quiet console=${name},115200` },
      more: {
        node: {
          config,
          self: { ...self, spares: [{ kind: "serial", device: "/dev/ttyS0", baud: 115_200 }] },
        },
      },
    }),
  ),
  {
    id: "link-speed",
    finds: "fail",
    says: /100 Mb\/s, half/,
    files: { [`${net}/speed`]: "100", [`${net}/duplex`]: "half" },
  },
  {
    id: "link-speed",
    finds: "pass",
    says: /10000 Mb\/s/,
    files: { [`${net}/speed`]: "10000", [`${net}/duplex`]: "full" },
  },
  { id: "wi-fi", finds: "fail", says: /eth0 is a Wi-Fi/, files: { [`${net}/phy80211/name`]: "phy0" } },
  { id: "wi-fi", finds: "pass", says: /not a Wi-Fi/, files: { [`${net}/mtu`]: "1500" } },
  { id: "mtu", finds: "fail", says: /MTU 1200/, files: { [`${net}/mtu`]: "1200" } },
  { id: "mtu", finds: "pass", says: /MTU 1248/, files: { [`${net}/mtu`]: "1248" } },
  { id: "queue-length", finds: "warn", says: /10000 packets/, files: { [`${net}/tx_queue_len`]: "10000" } },
  { id: "queue-length", finds: "pass", says: /1000 packets/, files: { [`${net}/tx_queue_len`]: "1000" } },
  {
    id: "interface-errors",
    finds: "warn",
    says: /500 of 1000000 packets \(rx_errors\)/,
    files: { [`${net}/statistics/rx_packets`]: "1000000", [`${net}/statistics/rx_errors`]: "500" },
  },
  {
    id: "interface-errors",
    finds: "pass",
    says: /no errors/,
    files: {
      [`${net}/statistics/rx_packets`]: "1000",
      [`${net}/statistics/rx_dropped`]: "500",
      [`${net}/statistics/tx_dropped`]: "500",
    },
  },
  {
    id: "carrier-changes",
    finds: "warn",
    says: /eth0: 80 since/,
    files: { [`${net}/carrier_changes`]: "80" },
  },
  { id: "carrier-changes", finds: "pass", says: /eth0: 2 since/, files: { [`${net}/carrier_changes`]: "2" } },
  {
    id: "optical-power",
    finds: "fail",
    says: /-26.5 dBm received, expected -25 to -10/,
    programs: optic("-26.50"),
  },
  {
    id: "optical-power",
    finds: "fail",
    says: /-21 dBm received, expected -20 to 0/,
    programs: optic("-21.00", thresholds),
  },
  { id: "optical-power", finds: "warn", says: /-3 dBm received/, programs: optic("-3.00") },
  { id: "optical-power", finds: "pass", says: /-3 dBm received/, programs: optic("-3.00", thresholds) },
  {
    id: "shared-with-storage",
    finds: "warn",
    says: /eth0 also carries/,
    files: { "/proc/mounts": "nas:/b /backup nfs4 rw,vers=4.2,addr=10.0.0.200 0 0" },
    programs: { "ip route get 10.0.0.200": "10.0.0.200 via 10.0.0.9 dev eth0" },
  },
  {
    id: "shared-with-storage",
    finds: "pass",
    says: /at least one/,
    files: { "/proc/mounts": "nas:/b /backup nfs4 rw,addr=10.9.0.200 0 0" },
    programs: { "ip route get 10.9.0.200": "10.9.0.200 dev eth1" },
  },
  { id: "firewall", finds: "pass", says: /every peer answers/, more: answered(4, 4) },
  { id: "firewall", finds: "unknown", says: /link 1 to n2: no ping was answered/, more: answered(0, 0) },
  { id: "firewall", finds: "unknown", says: /was not measured/, more: { agent: undefined, node: undefined } },
  {
    id: "firewall",
    finds: "pass",
    says: /no other node needs/,
    more: { node: { self, config: { ...config, nodes: [self] } } },
  },
  { id: "path-mtu", finds: "pass", says: /1200 bytes reach/, more: answered(4, 1) },
  { id: "path-mtu", finds: "fail", says: /4 of 4 small frames, and none of 1200/, more: answered(4, 0) },
  { id: "path-mtu", finds: "unknown", says: /2 of 4 small frames/, more: answered(2, 0) },
  { id: "ring-route", finds: "pass", says: /every link/, more: answered(4, 4) },
  { id: "ring-route", finds: "pass", says: /every link/, more: answered(0, 0), ...routed("dummy0") },
  {
    id: "ring-route",
    finds: "fail",
    says: /bound to dummy0, but .* uses eth0/,
    more: answered(0, 0),
    ...routed("eth0"),
  },
  { id: "ring-route", finds: "unknown", says: /no route/, more: answered(0, 0) },
  { id: "ring-key", finds: "pass", says: /every peer is heard/, status: { peers: [peer] } },
  ...[true, false].map(
    (hasOtherKey): Case => ({
      id: "ring-key",
      finds: hasOtherKey ? "fail" : "unknown",
      says: hasOtherKey ? /n2 has a different ring key/ : /nothing arrives from n2/,
      status: { peers: [{ ...peer, state: "down", other_ring_key: hasOtherKey }] },
    }),
  ),
  {
    id: "resources",
    finds: "pass",
    says: /nothing is missing for web/,
    more: serviceWith(running("/bin/sh")),
  },
  {
    id: "resources",
    finds: "warn",
    says: /service web, resource r: .*\/missing/,
    more: serviceWith(running("/missing")),
  },
  {
    id: "resources",
    finds: "unknown",
    says: /missing/,
    more: { ...serviceWith(running("/missing")), isRoot: false },
  },
  {
    id: "fence-agents",
    finds: "fail",
    says: /pdu: .*fence_missing is missing/,
    more: fenceWith("fence_missing"),
  },
  { id: "fence-agents", finds: "pass", says: /installed for pdu/, more: fenceWith(fenceAgent()) },
  {
    id: "service-ports",
    finds: "pass",
    says: /TCP port 80/,
    more: portsOfWeb({ doors: [{ protocol: "tcp", port: 80, address: "10.0.0.50" }] }),
  },
  { id: "service-ports", finds: "unknown", says: /cannot be read/, more: portsOfWeb({}) },
  {
    id: "service-ports",
    finds: "fail",
    says: /could not reach web on this node: its firewall/,
    more: portsOfWeb({
      doors: [],
      closed: { text: "its firewall drops TCP port 80 (ufw)", command: "ufw prepend allow 80/tcp" },
    }),
  },
  {
    id: "rp-filter",
    finds: "fail",
    says: /its network uses eth1/,
    ...reversePath("strict", { neighbours: "eth1", others: "eth1" }),
  },
  {
    id: "rp-filter",
    finds: "warn",
    says: /its network uses eth1/,
    ...reversePath("strict", { neighbours: "eth1" }),
  },
  {
    id: "rp-filter",
    finds: "warn",
    says: /behind a router uses eth0/,
    ...reversePath("strict", { others: "eth0" }),
  },
  { id: "health-ports", finds: "pass", says: /only n2 answers 200/, more: healthPorts([503, 200, 503]) },
  { id: "health-ports", finds: "fail", says: /n1 and n2 answer 200/, more: healthPorts([200, 200, 503]) },
  { id: "health-ports", finds: "fail", says: /no node answers 200/, more: healthPorts([503, 503, 503]) },
  { id: "health-ports", finds: "warn", says: /of n3: no answer/, more: healthPorts([200, 503]) },
  { id: "health-ports", finds: "warn", says: /another program/, more: healthPorts([200, 503, 503], "mail") },
  { id: "rp-filter", finds: "unknown", says: /policy routing/, ...reversePath("strict") },
  { id: "rp-filter", finds: "pass", says: /same interface/, ...reversePath("strict", {}) },
  { id: "rp-filter", finds: "pass", says: /loose/, ...reversePath("loose") },
  { id: "spare-links", finds: "pass", says: /up to n2/, ...diskLink("up") },
  { id: "spare-links", finds: "fail", says: /is open, but down to n2/, ...diskLink("down") },
  { id: "spare-links", finds: "unknown", says: /n2 is not in the ring/, ...diskLink("down", "down") },
  {
    id: "links",
    finds: "unknown",
    says: /n3 is not in/,
    status: { peers: [peer, { ...peer, name: "n3", state: "down" }] },
  },
  ...[
    "links",
    "path-mtu",
    "ring-key",
    "socket-buffers",
    "clock-rate",
    "real-time",
    "cluster-faults",
    "next-failure",
  ].map((id): Case => ({ id, finds: "unknown", says: /agent is unreachable/, more: { agent: undefined } })),
  {
    id: "next-failure",
    finds: "unknown",
    says: /services may not run on this node/,
    status: { rights: { voice: { held: false } } },
  },
  {
    id: "next-failure",
    finds: "unknown",
    says: /out of date/,
    more: { agent: { ...healthy, age_ms: 9_000 } as never },
  },
  {
    id: "next-failure",
    finds: "unknown",
    says: /if n1 is lost, no path/,
    status: { outlook: [{ service: "web", threats: [], doubts: [{ loss: "n1", reason: "no path" }] }] },
  },
  {
    id: "next-failure",
    finds: "unknown",
    says: /^could not tell: no service runs at this site$/,
    status: { clones: [{ name: "proxy", instances: [] }] },
  },
  { id: "next-failure", finds: "pass", says: /^no services/ },
  {
    id: "next-failure",
    finds: "pass",
    says: /^survived/,
    status: { outlook: [{ service: "web", threats: [] }] },
  },
  { id: "agent", finds: "warn", says: /n1 is gather/, status: { membership: "gather" } },
  {
    id: "socket-buffers",
    finds: "unknown",
    says: /no buffer size/,
    host: { sockets: [{ address: "a", options: [] }] },
  },
  { id: "link-speed", finds: "unknown", says: /unknown duplex/, files: { [`${net}/speed`]: "1000" } },
  { id: "optical-power", finds: "fail", says: /-Infinity dBm/, programs: optic("-inf") },
  {
    id: "optical-power",
    finds: "unknown",
    says: /ethtool is not/,
    files: { [`${net}/speed`]: "1000", [`${net}/device/x`]: "" },
  },
  {
    id: "memory-errors",
    finds: "unknown",
    says: /cannot be read/,
    files: { "/sys/devices/system/edac/mc/mc0/x": "" },
  },
  {
    id: "cpu-sleep",
    finds: "unknown",
    says: /cannot be read/,
    files: { [`${cpu}/cpuidle/state1/name`]: "C1" },
  },
  {
    id: "interrupts",
    finds: "unknown",
    says: /named after eth0/,
    host: { realtime: [{ item: "processors", got: "2" }] },
  },
  { id: "disk-writes", finds: "unknown", says: /cannot write/, more: { writeTimes: () => undefined } },
  {
    id: "journal",
    finds: "warn",
    says: /lost/,
    files: {
      "/etc/systemd/journald.conf": "Storage=persistent",
      "/etc/systemd/journald.conf.d/a.conf": "Storage=volatile",
    },
  },
  {
    id: "separate-links",
    finds: "warn",
    says: /use only eth0/,
    files: { "/sys/class/net/vlan1/lower_eth0/x": "", "/sys/class/net/vlan2/lower_eth0/x": "" },
    more: {
      node: { config, self: { ...self, links: [...self.links, ...self.links] } },
      interfaces: ["vlan1", "vlan2", "wan0"].map((name) => ({
        name,
        address: name === "wan0" ? "" : (own ?? ""),
        port: 5405,
      })),
    },
  },
  {
    id: "links",
    finds: "fail",
    says: /link 1 to n2 is down: no frames arrive/,
    status: { peers: [{ ...peer, links: [{ link: 1, state: "down", reason: "no frames arrive" }] }] },
  },
  { id: "links", finds: "pass", says: /1 of 1 up/, status: { peers: [peer] } },
  ...(["", "EPERM"] as const).map(
    (reason): Case => ({
      id: "socket-buffers",
      finds: reason === "" ? "pass" : "warn",
      says: reason === "" ? /have the requested buffer/ : /212992 bytes instead of 2097152/,
      host: {
        sockets: [
          {
            address: "10.0.0.1:5405",
            options: [{ option: "receive-buffer", asked: "2097152", got: "212992", reason }],
          },
        ],
      },
    }),
  ),
  { id: "socket-drops", finds: "warn", says: /17 frames/, files: udp(17) },
  { id: "socket-drops", finds: "pass", says: /no frame/, files: udp(0) },
  {
    id: "backlog-drops",
    finds: "warn",
    says: /16 packets/,
    files: { "/proc/net/softnet_stat": "0a2b 00000010 00\n0a2b 00000000 00" },
  },
  {
    id: "backlog-drops",
    finds: "pass",
    says: /no packet/,
    files: { "/proc/net/softnet_stat": "0a2b 00000000 00" },
  },
  {
    id: "time-source",
    finds: "fail",
    says: /no time daemon/,
    more: { clock: async () => ({ clockSource: "none", clockDeviationMicros: 0 }) },
  },
  {
    id: "time-source",
    finds: "fail",
    says: /no source/,
    more: { clock: async () => ({ clockSource: "unsynchronised", clockDeviationMicros: 0 }) },
  },
  {
    id: "time-source",
    finds: "warn",
    says: /ptp, -900.000 ms/,
    more: { clock: async () => ({ clockSource: "ptp", clockDeviationMicros: -900_000 }) },
  },
  { id: "time-source", finds: "pass", says: /ntp, 0.120 ms/ },
  {
    id: "clock-adjustment",
    finds: "warn",
    says: /35949 ppm/,
    host: { clock: { rights: "raw", adjustment_ppm: 35_949 } },
  },
  { id: "clock-adjustment", finds: "pass", says: /3 ppm/ },
  {
    id: "clock-rate",
    finds: "fail",
    says: /too fast/,
    status: { clock_problems: ["the clock is 1200 ppm too fast"] },
  },
  { id: "clock-rate", finds: "pass", says: /no known problem/ },
  {
    id: "kernel",
    finds: "warn",
    says: /6\.1/,
    files: { "/proc/sys/kernel/osrelease": "6.1.0-25-amd64" },
    more: { node: { self, config: { ...config, services: [{ proof: { kind: "gate" } }] as never } } },
  },
  { id: "kernel", finds: "pass", says: /6\.1/, files: { "/proc/sys/kernel/osrelease": "6.1.0-25-amd64" } },
  { id: "kernel", finds: "pass", says: /6\.12/, files: { "/proc/sys/kernel/osrelease": "6.12.1" } },
  {
    id: "memory-errors",
    finds: "fail",
    says: /3 corrected, 1 uncorrected/,
    files: {
      "/sys/devices/system/edac/mc/mc0/ce_count": "3",
      "/sys/devices/system/edac/mc/mc0/ue_count": "1",
    },
  },
  {
    id: "memory-errors",
    finds: "warn",
    says: /3 corrected/,
    files: { "/sys/devices/system/edac/mc/mc0/ce_count": "3" },
  },
  {
    id: "witness-runtime",
    finds: "fail",
    says: /39 bits/,
    more: { workerd: () => ({ kind: "unsupported", reason: "39 bits", remedy: "another kernel" }) },
  },
  {
    id: "witness-runtime",
    finds: "pass",
    says: /2026/,
    more: { workerd: () => ({ kind: "runs", version: "2026" }) },
  },
  {
    id: "memory-errors",
    finds: "pass",
    says: /0 corrected/,
    files: {
      "/sys/devices/system/edac/mc/mc0/ce_count": "0",
      "/sys/devices/system/edac/mc/mc0/ue_count": "0",
    },
  },
  {
    id: "cpu-governor",
    finds: "warn",
    says: /powersave/,
    files: {
      [`${cpu}/cpufreq/scaling_governor`]: "powersave",
      [`${cpu}/cpufreq/scaling_driver`]: "acpi-cpufreq",
    },
  },
  {
    id: "cpu-governor",
    finds: "pass",
    says: /powersave/,
    files: {
      [`${cpu}/cpufreq/scaling_governor`]: "powersave",
      [`${cpu}/cpufreq/scaling_driver`]: "intel_pstate",
    },
  },
  { id: "cpu-sleep", finds: "warn", says: /1034 us/, files: { [`${cpu}/cpuidle/state3/latency`]: "1034" } },
  {
    id: "cpu-sleep",
    finds: "pass",
    says: /10 us/,
    files: {
      [`${cpu}/cpuidle/state1/latency`]: "10",
      [`${cpu}/cpuidle/state3/latency`]: "1034",
      [`${cpu}/cpuidle/state3/disable`]: "1",
    },
  },
  {
    id: "cpu-throttling",
    finds: "warn",
    says: /12 times/,
    files: { [`${cpu}/thermal_throttle/core_throttle_count`]: "12" },
  },
  {
    id: "cpu-throttling",
    finds: "pass",
    says: /0 times/,
    files: { [`${cpu}/thermal_throttle/core_throttle_count`]: "0" },
  },
  ...(["2", "0-7"] as const).map(
    (affinity): Case => ({
      id: "interrupts",
      finds: affinity === "2" ? "warn" : "pass",
      says: affinity === "2" ? /interrupt 45 of eth0 is handled by CPU 2/ : /no interface sends/,
      host: { realtime: [{ item: "processors", asked: "2", got: "2", reason: "" }] },
      files: {
        "/proc/interrupts": "  45:  1 9 PCI-MSI 1572864-edge  eth0",
        "/proc/irq/45/smp_affinity_list": affinity,
      },
    }),
  ),
  {
    id: "real-time",
    finds: "warn",
    says: /nice instead of fifo 49: EPERM/,
    host: { realtime: [{ item: "scheduling", asked: "fifo 49", got: "nice", reason: "EPERM" }] },
  },
  { id: "profile", finds: "pass", says: /suit the profile fast/, ...onFast("fifo", 4) },
  { id: "profile", finds: "fail", says: /without SCHED_FIFO/, ...onFast("nice", 1) },
  { id: "profile", finds: "fail", says: /is 100 Hz, expected CONFIG_HZ of 250/, ...onFast("fifo", 10) },
  { id: "profile", finds: "fail", says: /tick rate is unknown/, ...onFast("fifo", null) },
  {
    id: "real-time",
    finds: "pass",
    says: /fifo/,
    host: { realtime: [{ item: "scheduling", asked: "fifo 49", got: "fifo 49", reason: "" }] },
  },
  {
    id: "real-time",
    finds: "fail",
    says: /no CPU time/,
    files: { "/proc/sys/kernel/sched_rt_runtime_us": "0" },
  },
  {
    id: "watchdog",
    finds: "fail",
    says: /EBUSY/,
    host: {
      watchdog: { device: "/dev/watchdog", state: "failed", reason: "EBUSY", caused_last_boot: false },
    },
  },
  {
    id: "watchdog",
    finds: "warn",
    says: /has reset/,
    host: { watchdog: { device: "/dev/watchdog", state: "armed", reason: "", caused_last_boot: true } },
  },
  {
    id: "watchdog",
    finds: "warn",
    says: /untested on n2$/m,
    status: {
      watchdogs: [
        { node: "n1", test: "passed" },
        { node: "n2", test: "untested" },
      ],
    },
  },
  {
    id: "watchdog",
    finds: "fail",
    says: /n2 did not reset/,
    status: { watchdogs: [{ node: "n2", test: "failed" }] },
  },
  {
    id: "watchdog",
    finds: "fail",
    says: /n1 has RuntimeWatchdogSec/,
    status: { watchdogs: [{ node: "n1", test: "passed", wanted_by_systemd: true }] },
  },
  {
    id: "watchdog",
    finds: "pass",
    says: /iTCO_wdt/,
    files: { "/sys/class/watchdog/watchdog0/identity": "iTCO_wdt" },
    more: { node: undefined },
  },
  ...(["cpu", "memory", "io"] as const).flatMap((kind): readonly Case[] => {
    const pressure = (share: string) => ({
      [`/proc/pressure/${kind}`]: `some avg10=0.00 avg60=${share} avg300=0.00 total=1`,
    })
    return [
      { id: `${kind}-pressure`, finds: "warn", says: /71.5 %/, files: pressure("71.5") },
      { id: `${kind}-pressure`, finds: "pass", says: /0.12 %/, files: pressure("0.12") },
    ]
  }),
  {
    id: "swap",
    finds: "warn",
    says: /512 MiB/,
    files: { "/proc/swaps": "Filename Type Size Used Priority\n/dev/sda2 partition 999999 524288 -2" },
  },
  {
    id: "swap",
    finds: "pass",
    says: /no swap/,
    files: { "/proc/swaps": "Filename Type Size Used Priority" },
  },
  {
    id: "disk-writes",
    finds: "warn",
    says: /5.0 ms, worst 180.0 ms \(sda bfq\)/,
    files: { "/sys/block/sda/queue/scheduler": "none mq-deadline [bfq]" },
    more: { writeTimes: () => [5, 180, 4] },
  },
  { id: "disk-writes", finds: "pass", says: /worst 3.0 ms/ },
  { id: "disk-space", finds: "fail", says: /2 % free/, more: { freeSpace: () => 0.02 } },
  {
    id: "disk-space",
    finds: "fail",
    says: /^\/srv\/db: 2 % free/,
    more: {
      node: { self, config: { ...config, services: [database] as never } },
      freeSpace: (folder) => (folder === "/srv/db" ? 0.02 : 0.5),
    },
  },
  { id: "disk-space", finds: "pass", says: /50 % free/ },
  {
    id: "journal",
    finds: "warn",
    says: /lost/,
    files: { "/etc/systemd/journald.conf": "[Journal]\n#Storage=persistent" },
  },
  {
    id: "journal",
    finds: "pass",
    says: /at most 2G/,
    files: { "/etc/systemd/journald.conf": "[Journal]\nStorage=persistent\nSystemMaxUse=2G" },
  },
  { id: "agent", finds: "fail", says: /cannot reach the agent/, more: { agent: undefined } },
  { id: "agent", finds: "warn", says: /no permission/, more: { agent: undefined, isForbidden: true } },
  { id: "agent", finds: "pass", says: /n1 is operational/ },
  {
    id: "cluster-faults",
    finds: "warn",
    says: /node n3 is down/,
    status: { peers: [{ name: "n3", state: "down", site: "north", links: [] }] },
  },
  { id: "cluster-faults", finds: "pass", says: /none/ },
  ...([false, true] as const).map(
    (by_design): Case => ({
      id: "next-failure",
      finds: "warn",
      says: /if n1 is lost, web stops: n2 is in standby/,
      status: {
        outlook: [{ service: "web", threats: [{ loss: "n1", reason: "n2 is in standby", by_design }] }],
      },
    }),
  ),
  {
    id: "alert-receivers",
    finds: "warn",
    says: /no witness, so nobody pages you if n1 dies/,
    more: { node: { self, config: { ...config, nodes: [self], witness: undefined } } },
  },
  ...[0, 2].map(
    (count): Case => ({
      id: "alert-receivers",
      finds: count === 0 ? "warn" : "pass",
      says: count === 0 ? /no alert receivers/ : /2 at the witness/,
      more: {
        node: {
          self,
          config: { ...config, witness: { url: "https://witness.example.net/", publicKey: "" } },
        },
        receivers: async () => ({ kind: "ok", value: count }),
      },
    }),
  ),
  ...(["192.0.2.9", self.links[0]?.host ?? ""] as const).map(
    (address, index): Case => ({
      id: "witness-place",
      finds: index === 0 ? "pass" : "fail",
      says: index === 0 ? /not one of the nodes/ : /runs on n1/,
      more: {
        node: {
          self,
          config: { ...config, witness: { url: "https://witness.example.net/", publicKey: "" } },
        },
        addressesOf: async () => [address],
      },
    }),
  ),
  { id: "witness-sealing", finds: "pass", says: /has encrypted/, more: unsealedFor([]) },
  { id: "witness-sealing", finds: "warn", says: /forge cluster state: n2/, more: unsealedFor(["n2"]) },
  { id: "witness-sealing", finds: "warn", says: /forge cluster state: n1/, more: unsealedFor(undefined) },
  { id: "witness-route", finds: "fail", says: /10.0.0.100/, more: withPathRisks(["witness"]) },
  { id: "witness-route", finds: "warn", says: /10.0.0.100/, more: withPathRisks(["name-servers"]) },
  { id: "witness-route", finds: "pass", says: /no route to a voter/, more: withPathRisks([]) },
  { id: "witness-route", finds: "unknown", says: /not read its routes/, more: withPathRisks(undefined) },
  { id: "site-timings", finds: "pass", says: /took up to 900 ms/, more: twoSites("metro", 10, 900) },
  { id: "site-timings", finds: "warn", says: /took up to 1400 ms/, more: twoSites("metro", 10, 1_400) },
  { id: "site-timings", finds: "warn", says: /takes 80 ms, and .* 50 ms/, more: twoSites("metro", 80, 90) },
  { id: "site-timings", finds: "unknown", says: /witness has not answered/, more: twoSites("metro", 10) },
  { id: "site-timings", finds: "unknown", says: /answered a ping/, more: twoSites("metro") },
  { id: "site-timings", finds: "pass", says: /wan-profile metro/, more: twoSites("standard", 10, 90) },
  { id: "third-vote", finds: "pass", says: /the witness answers/, more: corosyncNode() },
  { id: "third-vote", finds: "fail", says: /does not answer: timeout/, more: corosyncNode("timeout") },
  ...(
    [
      ["pass", /found no node or guest/, []],
      ["warn", /the guest 100/, ["the gateway 192.0.2.1 is the guest 100 on pve1"]],
      ["unknown", /found no route/, undefined],
    ] as const
  ).map(
    ([finds, says, warnings]): Case => ({
      ...{ id: "witness-route", finds, says },
      more: { ...corosyncNode(), witnessRoute: async () => warnings },
    }),
  ),
  ...[true, false].map(
    (isLinked): Case => ({
      id: "third-vote-at-boot",
      finds: isLinked ? "warn" : "pass",
      says: isLinked ? /corosync-qdevice starts it at boot/ : /Corosync does not start at boot/,
      more: {
        ...corosyncNode(),
        ask: async (...words) => (words.includes("quorumbeat-qnetd") ? "enabled" : "disabled"),
        resolve: (path) => (isLinked ? path : undefined),
      },
    }),
  ),
  ...(["enabled", "disabled"] as const).map(
    (state): Case => ({
      id: "third-vote-at-boot",
      finds: state === "enabled" ? "pass" : "fail",
      says: new RegExp(`quorumbeat-qnetd is ${state}`),
      more: { ...corosyncNode(), ask: async () => `${state}\n` },
    }),
  ),
]

function twoSites(
  wan_profile: string,
  roundTrip?: number,
  witness_answer_ms?: number,
  witness_second_answer_ms?: number,
): Partial<Machine> {
  const timings = wan_profile === "metro" ? { mandate_ttl_ms: 1_900, wan_silent_ms: 300 } : {}
  const config = configOf("2x1", { wan_profile, timings })
  const node = config.nodes[0] && { config, self: config.nodes[0] }
  return {
    node,
    probe: async () => pathsOf(node).map((path) => ({ ...path, sent: 1, small: 1, full: 1, roundTrip })),
    agent: { age_ms: 0, ...healthy, witness_answer_ms, witness_second_answer_ms } as unknown as StatusAnswer,
  }
}

function unsealedFor(unsealed_for: readonly string[] | undefined): Partial<Machine> {
  const machine = twoSites("standard")
  const status = { ...machine.agent?.status, node: { name: "n1" }, witness: { unsealed_for } }
  return { ...machine, agent: { ...machine.agent, status } as unknown as StatusAnswer }
}

function withPathRisks(destinations: readonly string[] | undefined): Partial<Machine> {
  const machine = twoSites("standard")
  const path_risks = destinations?.map((to) => ({ to, has_alternative: false, text: "through 10.0.0.100" }))
  const status = { ...machine.agent?.status, path_risks }
  return { ...machine, agent: { ...machine.agent, status } as unknown as StatusAnswer }
}

function corosyncNode(failure?: string): Partial<Machine> {
  const ring = { members: [1, 2], configured: [1, 2], algorithm: "ffsplit", quorate: true }
  const lists = { nodelist: "nodelist 1,2", witness_nodelist: "nodelist 1,2" }
  const vote = {
    vote: "ack",
    withdrawn: false,
    witness_answered_ms_ago: 9,
    witness_failure: failure,
  } as const
  const nodes = [{ node: 1, ...ring, ...lists, ...vote }]
  return {
    corosync: [{ cluster: "office", url: "https://witness.example", witness: "w", nodes, problems: [] }],
  }
}

describe("quorumbeat doctor", () => {
  it.each(cases)("$id: $finds, $says", async (each) => {
    const rows = await rowsOf(
      checks.filter(({ id }) => id === each.id),
      machineOf(each),
    )
    const [worst] = rows.filter((row) => resultOf(row) === each.finds)
    expect(worst?.found).toMatch(each.says)
    expect(rows.filter(({ verdict, fix }) => (verdict === "pass") === (fix !== undefined))).toEqual([])
    if (each.finds === "unknown") expect(rows.filter(({ verdict }) => verdict !== "warn")).toEqual([])
    if (each.finds === "pass") expect(rows.filter(({ verdict }) => verdict !== "pass")).toEqual([])
  })

  it("advises leaving the metro timings after two slow answers of the witness, and not after one", async () => {
    const advice = async (second: number) => {
      const machine = machineOf({
        id: "site-timings",
        finds: "warn",
        says: /./,
        more: twoSites("metro", 10, 5_728, second),
      })
      const rows = await rowsOf(
        checks.filter(({ id }) => id === "site-timings"),
        machine,
      )
      return rows.map(({ fix }) => fix)
    }
    expect(await advice(20)).toEqual(["run this check again in five minutes"])
    expect(await advice(2_000)).toEqual(["quorumbeat config wan-profile standard"])
  })

  it("has a case with a fault and one without for each check", () => {
    const covered = (isPass: boolean) =>
      new Set(cases.filter(({ finds }) => (finds === "pass") === isPass).map(({ id }) => id))
    const ids = checks.map(({ id }) => id)
    expect([ids.filter((id) => !covered(true).has(id)), ids.filter((id) => !covered(false).has(id))]).toEqual(
      [[], []],
    )
    expect(new Set(ids).size).toBe(ids.length)
  })

  it("reads the files of another machine below a root directory", async () => {
    const root = temporaryDirectory()
    mkdirSync(join(root, "proc/pressure"), { recursive: true })
    writeFileSync(join(root, "proc/pressure/io"), "some avg10=0.00 avg60=80.00 avg300=0.00 total=1\n")
    mkdirSync(join(root, "state"))
    const machine = machineAt(root, { node: undefined, agent: undefined, stateDirectory: "/state" })
    expect(machine.list("/proc")).toEqual(["pressure"])
    expect(machine.writeTimes("/state")).toHaveLength(10)
    expect(machine.list("/state")).toEqual([])
    expect(machine.writeTimes("/elsewhere")).toBeUndefined()
    expect(machine.freeSpace("/state")).toBeGreaterThan(0)
    const rows = await rowsOf(
      checks.filter(({ id }) => id === "io-pressure"),
      machine,
    )
    expect(rows).toMatchObject([
      { verdict: "warn", found: "processes were stalled for 80 % of the last minute" },
    ])
  })
})

// Thresholds of the configuration count, too.
const strict = { ...config, clockLimit: millis(0.1) }
it("[[clock]] of the configuration limits the deviation", async () => {
  const machine = machineOf({
    id: "time-source",
    finds: "warn",
    says: /./,
    more: { node: { config: strict, self } },
  })
  const [row] = await rowsOf(
    checks.filter(({ id }) => id === "time-source"),
    machine,
  )
  expect(row?.verdict).toBe("warn")
})

it("--all compares the MTUs of the nodes, but not the names of their interfaces", () => {
  const nodes = (...found: readonly string[]) =>
    found.map((text, index) => ({
      node: `n${index + 1}`,
      rows: [{ id: "mtu", verdict: "pass" as const, found: text, why: "" }],
    }))
  expect(differencesBetween(nodes("eth0: MTU 1500", "eno1: MTU 1500"))).toEqual([])
  expect(differencesBetween(nodes("eth0: MTU 1500", "eth0: MTU 9000"))).toEqual([
    "mtu: n1 MTU 1500, n2 MTU 9000",
  ])
})

it("lists the worst findings first, and passed checks only if asked", () => {
  const rows = [pass("a"), unknown("b", "c"), warn("d", "e"), fail("f", "g")].map((each) => ({
    ...each,
    id: "x",
    why: "",
  }))
  const verdicts = (listsPassed: boolean) => linesOf(rows, { listsPassed }).join("\n").match(/^\w+/gm)
  expect(verdicts(false)).toEqual(["FAIL", "WARN", "UNKNOWN", "1"])
  expect(verdicts(true)).toEqual(["FAIL", "WARN", "UNKNOWN", "pass", "1"])
})

it("reports a service's unit that is enabled at boot (systemd's answer is a mock)", async () => {
  const unit = {
    kind: "systemd",
    unit: "nginx.service",
    startTimeout: millis(100_000),
    stopTimeout: millis(100_000),
  }
  const shown = await checkUnit(showing({ [unit.unit]: { UnitFileState: "enabled" } }), unit, [])
  const asking = vi.spyOn(drivers.systemd, "checkMachine").mockResolvedValue(shown)
  onTestFinished(() => asking.mockRestore())
  const machine = machineOf({ id: "resources", finds: "warn", says: /./, more: serviceWith(unit) })
  const rows = await rowsOf(
    checks.filter(({ id }) => id === "resources"),
    machine,
  )
  expect(linesOf(rows, { listsPassed: false }).join("\n")).toMatch(
    /^WARN .*nginx.service is enabled.*-> systemctl disable nginx.service\n/s,
  )
})
