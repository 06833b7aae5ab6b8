/** CIBs with their meaning. A unit test imports each, and an end-to-end test gives each to `crm_verify`. */
import { element, meta, operations, parameters, primitive, type Sections } from "./cib.ts"

type Pairs = Readonly<Record<string, string>>

export interface CibCase extends Sections {
  /** All services, each with some of its keys. `order` has the names of its resources. */
  readonly services: Readonly<Record<string, object>>
  readonly checks?: readonly object[]
  readonly fences?: readonly object[]
  /** Matches a refused entry. Without it, nothing is refused. */
  readonly refused?: RegExp
}

const unit = (id: string, ...children: string[]) => primitive(id, `systemd:${id}`, ...children)
export const ocf = (id: string, type: string, pairs: Pairs) =>
  primitive(id, `ocf:heartbeat:${type}`, parameters(pairs))
export const ip = ocf("ip", "IPaddr2", { ip: "192.0.2.80", cidr_netmask: "24" })
export const group = (id: string, ...children: string[]) => element("group", { id }, ...children)
const clone = (id: string, ...children: string[]) => element("clone", { id }, ...children)
const promotable = (child: string, pairs: Pairs = {}) =>
  clone("ms", meta({ promotable: "true", ...pairs }), child)
const drbd = primitive("disk", "ocf:linbit:drbd", parameters({ drbd_resource: "data" }))
export const mount = (device: string) =>
  ocf("mount", "Filesystem", { device, directory: "/srv", fstype: "ext4" })
export const colocation = (rsc: string, other: string, more: Pairs = {}) =>
  element("rsc_colocation", { rsc, "with-rsc": other, score: "INFINITY", ...more })
const onPrimary = (rsc: string, role = "Promoted") => colocation(rsc, "ms", { "with-rsc-role": role })
export const order = (first: string, then: string, more: Pairs = {}) =>
  element("rsc_order", { first, then, ...more })
export const location = (rsc: string, node: string, score: string) =>
  element("rsc_location", { rsc, node, score })
const rule = (rsc: string, attributes: Pairs, ...expressions: Pairs[]) =>
  element(
    "rsc_location",
    { rsc },
    element("rule", attributes, ...expressions.map((each) => element("expression", each))),
  )
export const set = (attributes: Pairs, ...ids: string[]) =>
  element("resource_set", attributes, ...ids.map((id) => element("resource_ref", { id })))
const ping = clone(
  "uplink",
  primitive("ping", "ocf:pacemaker:ping", parameters({ host_list: "192.0.2.8 192.0.2.9", multiplier: "10" })),
)
const pingBelow = (value: string) => ({ attribute: "pingd", operation: "lt", value })
const ipmi = (node: string, nodes = node) =>
  primitive(
    `ipmi-${node}`,
    "stonith:fence_ipmilan",
    parameters({ pcmk_host_list: nodes, ip: `bmc-${node}`, password: "hunter2" }),
  )
const pdu = (id: string, type = "fence_apc") =>
  primitive(id, `stonith:${type}`, parameters({ pcmk_host_map: "a:1;b:2;c:3" }))
const level = (target: string, index: string, devices: string) =>
  element("fencing-level", { target, index, devices })
const fenced = { "stonith-enabled": "true" }

export const onDrbd = (proof: string, ...members: string[]): CibCase => ({
  resources: [promotable(drbd), group("files", ...members)],
  constraints: [onPrimary("files"), location("ms", "c", "-INFINITY")],
  services: { files: { replicas: true, proof } },
})
const volumes = ocf("volumes", "LVM-activate", { vgname: "data", vg_access_mode: "system_id" })
const otherDevices = [
  "/dev/sdb1",
  "/dev/drbdpool/files",
  "/dev/drbd_vg/files",
  "/dev/mapper/data-files",
  "LABEL=files",
  "-U 0a1b",
]
const required = { importance: undefined }
const preferred = (...needs: string[]) => ({
  importance: "preferred",
  needs: needs.length > 0 ? needs : undefined,
})

export const cibCases: Readonly<Record<string, CibCase>> = {
  "a virtual IP alone has the gate": {
    resources: ocf("ip", "IPaddr", { ip: "192.0.2.80", cidr_netmask: "255.255.254.0", nic: "eth0:1" }),
    services: {
      ip: { proof: "gate", resources: [{ kind: "ip", address: "192.0.2.80/23", device: "eth0" }] },
    },
  },
  "a program beside a virtual IP needs the watchdog": {
    resources: [unit("web"), ip],
    constraints: [colocation("web", "ip"), order("ip", "web")],
    services: { web: { proof: "watchdog", order: ["ip", "web"] } },
  },
  "more virtual IPs than a service has resources": {
    resources: group(
      "many",
      ...Array.from({ length: 20 }, (_, n) => ocf(`ip${n}`, "IPaddr2", { ip: `192.0.2.${100 + n}` })),
    ),
    services: {
      many: { resources: [{ addresses: Array.from({ length: 20 }, (_, n) => `192.0.2.${100 + n}/32`) }] },
    },
  },
  "`master` with the old role names": {
    schema: "1.2",
    resources: [
      group("files", mount("/dev/drbd0"), ip),
      element("master", { id: "ms" }, meta({ "master-max": "1" }), drbd),
    ],
    constraints: [
      onPrimary("files", "Master"),
      location("ms", "c", "-INFINITY"),
      order("ms", "files", { "first-action": "promote", "then-action": "start", score: "INFINITY" }),
    ],
    services: { files: { replicas: true, proof: "gate", order: ["disk", "mount", "ip"] } },
  },
  ...Object.fromEntries(
    otherDevices.map((device) => [
      `DRBD's gate may not cover ${device}`,
      onDrbd("watchdog", mount(device), ip),
    ]),
  ),
  "DRBD by the name of its resource": onDrbd("gate", mount("/dev/drbd/by-res/data/0"), ip),
  "DRBD without a virtual IP": onDrbd("watchdog", mount("/dev/drbd0")),
  "DRBD with a guest": onDrbd("watchdog", ip, ocf("guest", "Xen", { xmfile: "/etc/guest" })),
  "DRBD beside an exported disk": onDrbd(
    "watchdog",
    ocf("lun", "iSCSILogicalUnit", { path: "/dev/sdb" }),
    ip,
  ),
  "LVM beside DRBD has the watchdog": onDrbd("watchdog", ocf("volumes", "LVM", { volgrpname: "data" }), ip),
  "LVM beside DRBD keeps its fence devices": {
    ...onDrbd("operator"),
    properties: fenced,
    resources: [pdu("power"), promotable(drbd), group("files", volumes, mount("/dev/data/files"), ip)],
    fences: [{ name: "power" }],
  },
  "programs on DRBD restart in place, and a helper does not name the service": {
    resources: [unit("stats"), promotable(drbd), mount("/dev/drbd0"), ip, unit("mariadb")],
    constraints: [
      onPrimary("mount", "Started"),
      colocation("ip", "mount"),
      colocation("mariadb", "ip"),
      colocation("stats", "mariadb"),
      location("ms", "c", "-INFINITY"),
    ],
    services: {
      mariadb: {
        order: ["disk", "mount", "ip", "mariadb", "stats"],
        resources: [
          { restart_limit: undefined },
          { ...required, restart_limit: 999 },
          required,
          { ...preferred(), restart_limit: 999 },
          preferred("mariadb"),
        ],
      },
    },
  },
  "PostgreSQL is demoted before its address stops, and has a helper": {
    resources: [promotable(ocf("db", "pgsqlms", {})), ip, unit("backup", meta({ critical: "false" }))],
    constraints: [
      onPrimary("ip"),
      onPrimary("backup"),
      order("ms", "ip", { "first-action": "promote", "then-action": "start", symmetrical: "false" }),
      order("ms", "ip", { "first-action": "demote", "then-action": "stop", symmetrical: "false" }),
    ],
    services: { db: { resources: [required, required, { importance: "optional" }] } },
  },
  "a program that an address follows is required": {
    resources: group(
      "web",
      unit("x"),
      unit("y"),
      ip,
      unit("z"),
      primitive("mail", "ocf:pacemaker:ClusterMon"),
    ),
    services: { web: { resources: [required, required, required, preferred()] } },
  },
  "a disk is still mounted before the program that it follows": {
    resources: [mount("/dev/sdb1"), unit("x")],
    constraints: [colocation("mount", "x")],
    services: { x: { order: ["mount", "x"] } },
  },
  "a failed start that is not fatal moves a group only at a threshold": {
    properties: { "stonith-enabled": "false", "start-failure-is-fatal": "false" },
    resources: group("web", ip, unit("x", meta({ "migration-threshold": "3" })), unit("y")),
    services: {
      web: {
        resources: [required, { ...preferred(), restart_limit: 2 }, { importance: "optional", needs: ["x"] }],
      },
    },
  },
  "a clone that starts after its address": {
    resources: [ip, clone("proxies", unit("proxy"))],
    constraints: [colocation("ip", "proxies"), order("ip", "proxies")],
    services: { ip: { only_with: ["proxy"], after: ["proxy"] }, proxy: { clone: true } },
  },
  "two primaries": {
    resources: [promotable(drbd, { "promoted-max": "2" }), ip],
    constraints: [onPrimary("ip")],
    services: {},
    refused: /promoted-max .* exactly one primary/,
  },
  "DRBD with outdated data on a node": {
    resources: [promotable(drbd), ip],
    constraints: [
      onPrimary("ip"),
      location("ms", "a", "-INFINITY").replace(/id="\w+"/, 'id="drbd-fence-by-handler-data-ms"'),
    ],
    services: {},
    refused: /outdated/,
  },
  "PostgreSQL, and an address on a standby": {
    resources: [
      promotable(ocf("db", "pgsqlms", { pgdata: "/etc/pg", datadir: "/srv/pg", pgport: "5433" })),
      ip,
      ocf("reader", "IPaddr2", { ip: "192.0.2.81" }),
    ],
    constraints: [onPrimary("ip"), onPrimary("reader", "Unpromoted")],
    services: {
      db: {
        replicas: true,
        proof: "gate",
        resources: [{ kind: "postgresql", data: "/srv/pg", port: 5433 }, { kind: "ip" }],
      },
    },
    refused: /only the promoted instance/,
  },
  Redis: {
    resources: [ip, promotable(ocf("cache", "redis", {}))],
    constraints: [onPrimary("ip")],
    services: { cache: { replicas: true, proof: "watchdog", order: ["cache", "ip"] } },
  },
  "resource sets": {
    resources: ["w", "x", "y", "z"].map((id) => unit(id)),
    constraints: [
      element(
        "rsc_colocation",
        { score: "INFINITY" },
        set({ sequential: "false" }, "w", "x"),
        set({}, "y", "z"),
      ),
      element("rsc_order", {}, set({}, "z", "y"), set({ sequential: "false" }, "w", "x")),
    ],
    services: { z: { order: ["z", "y", "w", "x"] } },
  },
  "a set that is kept apart, named by a tag": {
    resources: ["x", "y", "z"].map((id) => unit(id)),
    constraints: [element("rsc_colocation", { score: "-INFINITY" }, set({}, "all"))],
    others: {
      tags: element("tag", { id: "all" }, ...["x", "y", "z"].map((id) => element("obj_ref", { id }))),
    },
    services: { x: {}, y: { anti_affinity: ["x"] }, z: { anti_affinity: ["x", "y"] } },
  },
  "an order of stops, and a colocation that is only preferred": {
    resources: [unit("x"), unit("y")],
    constraints: [order("x", "y", { "first-action": "stop" }), colocation("x", "y", { score: "100" })],
    services: { x: { after: ["y"] }, y: { after: undefined } },
  },
  "templates, references, defaults and units of time": {
    resources: [
      element(
        "template",
        { id: "base", class: "ocf", provider: "heartbeat", type: "Dummy" },
        element(
          "instance_attributes",
          { id: "shared" },
          element("nvpair", { id: "pair", name: "fake", value: "base" }),
        ),
        operations({ name: "monitor", interval: "PT1M30S" }, { name: "start", timeout: "1500ms" }),
      ),
      element(
        "primitive",
        { id: "x", template: "base" },
        parameters({ fake: "own" }),
        operations({ name: "start", timeout: "2m" }),
      ),
      primitive(
        "y",
        "ocf:heartbeat:Dummy",
        element("instance_attributes", { "id-ref": "shared" }),
        meta({ "migration-threshold": "INFINITY" }),
      ),
      primitive(
        "z",
        "ocf:heartbeat:Dummy",
        element("instance_attributes", {}, element("nvpair", { "id-ref": "pair", name: "state" })),
      ),
    ],
    others: {
      rsc_defaults: meta({ "migration-threshold": "5", "failure-timeout": "10min" }),
      op_defaults: meta({ timeout: "45" }),
    },
    services: {
      x: {
        migration_threshold: 5,
        failure_timeout_s: 600,
        resources: [
          {
            parameters: { fake: "own" },
            start_timeout_ms: 120_000,
            stop_timeout_ms: 45_000,
            monitor_interval_ms: 90_000,
          },
        ],
      },
      y: { migration_threshold: 1_000, resources: [{ parameters: { fake: "base" } }] },
      z: { resources: [{ parameters: { state: "base" } }] },
    },
  },
  "locations and stickiness": {
    resources: [unit("x"), unit("y", meta({ "resource-stickiness": "60" })), unit("z")],
    constraints: [
      ...["x", "y"].flatMap((id) => [location(id, "c", "50"), location(id, "a", "-INFINITY")]),
      rule("z", { score: "-INFINITY" }, { attribute: "#uname", operation: "ne", value: "b" }),
    ],
    services: {
      x: { nodes: ["c", "b"], failback_after_s: 1 },
      y: { nodes: ["c", "b"], failback_after_s: undefined },
      z: { nodes: ["b"] },
    },
  },
  "an opt-in cluster": {
    properties: { "stonith-enabled": "false", "symmetric-cluster": "false" },
    resources: [unit("x"), unit("y")],
    constraints: [location("x", "b", "0")],
    services: { x: { nodes: ["b"] } },
    refused: /primitive y .* leave no node/,
  },
  "a stopped member and those after it are left out": {
    resources: group("web", ip, unit("x", meta({ "target-role": "Stopped" })), unit("y")),
    services: { web: { mode: undefined, order: ["ip"] } },
  },
  "a stopped first member holds back its whole service": {
    resources: group("web", unit("x", meta({ "target-role": "Stopped" })), ip),
    services: { web: { mode: "manual" } },
  },
  "a virtual IP that follows a clone": {
    resources: [ip, clone("proxies", unit("proxy"))],
    constraints: [colocation("ip", "proxies"), order("proxies", "ip")],
    services: { ip: { only_with: ["proxy"], after: ["proxy"] }, proxy: { clone: true } },
  },
  "ping: one host, all hosts, or a preference": {
    resources: [ping, unit("x"), unit("y"), unit("z")],
    constraints: [
      rule("x", { score: "-INFINITY" }, pingBelow("1")),
      rule("y", { score: "-INFINITY" }, pingBelow("20")),
      rule("z", { "score-attribute": "pingd" }, { attribute: "pingd", operation: "defined" }),
    ],
    services: { x: { require: ["uplink"] }, y: { require: ["uplink-2"] }, z: { prefer: ["uplink"] } },
    checks: ["&& exit 0; done; exit 1", "|| exit 1; done; exit 0"].map((end) => ({
      run: [
        "/bin/sh",
        "-c",
        `for host; do /bin/ping -n -q -c 1 -w 3 "$host" ${end}`,
        "ping",
        "192.0.2.8",
        "192.0.2.9",
      ],
    })),
  },
  "a rule that bans the nodes whose ping succeeds": {
    resources: [ping, unit("x")],
    constraints: [rule("x", { score: "-INFINITY" }, { attribute: "pingd", operation: "gt", value: "0" })],
    services: {},
    refused: /a rule can only test/,
  },
  "an ethmonitor in a group, which no rule reads": {
    resources: group("front", ocf("nic", "ethmonitor", { interface: "eth1" }), ip),
    services: { front: { order: ["ip"] } },
  },
  "a clone restarts in place, unless it has a disk": {
    resources: [clone("proxies", unit("proxy")), clone("mounts", mount("nas:/home"))],
    services: {
      proxy: { resources: [{ restart_limit: 999 }] },
      mount: { resources: [{ restart_limit: undefined }] },
    },
  },
  "a helper neither names its service nor keeps it off a node": {
    resources: [ip, unit("helper"), unit("web")],
    constraints: [
      colocation("helper", "ip", { influence: "false" }),
      colocation("web", "ip"),
      location("helper", "c", "-INFINITY"),
    ],
    services: {
      web: { nodes: ["a", "b", "c"], resources: [{ name: "ip" }, { name: "web" }, { nodes: ["a", "b"] }] },
    },
  },
  "one service runs with a clone, and another only starts after it": {
    resources: [clone("proxies", unit("proxy")), ip, unit("x")],
    constraints: [colocation("ip", "proxies"), order("proxies", "x")],
    services: {
      proxy: {},
      ip: { only_with: ["proxy"], after: ["proxy"] },
      x: { only_with: ["proxy"], after: ["proxy"] },
    },
  },
  "a member that another service waits for is required": {
    resources: [group("base", ip, unit("db"), unit("stats")), unit("web")],
    constraints: [order("db", "web")],
    services: { base: { resources: [required, required, preferred()] }, web: { after: ["base"] } },
  },
  ethmonitor: {
    resources: [clone("link", ocf("nic", "ethmonitor", { interface: "eth1" })), ip],
    constraints: [
      rule("ip", { score: "-INFINITY" }, { attribute: "ethmonitor-eth1", operation: "ne", value: "1" }),
    ],
    services: { ip: { require: ["link"] } },
    checks: [{ run: ["/bin/grep", "-qx", "1", "/sys/class/net/eth1/carrier"] }],
  },
  "a refusal takes along the whole service and all that waits for it": {
    resources: [
      clone("locks", primitive("dlm", "ocf:pacemaker:controld")),
      group("web", ip, unit("x")),
      unit("y"),
      unit("z"),
    ],
    constraints: [order("locks", "x"), order("web", "y")],
    services: { z: {} },
    refused: /primitive y .* depends on primitive dlm/,
  },
  "a bundle": {
    resources: [element("bundle", { id: "box" }, '<podman image="web"/>\n'), ip],
    constraints: [colocation("ip", "box")],
    services: {},
    refused: /bundle box/,
  },
  "parameters under a rule": {
    resources: primitive(
      "x",
      "ocf:heartbeat:Dummy",
      element(
        "instance_attributes",
        {},
        element(
          "rule",
          { score: "0" },
          element("expression", { attribute: "#uname", operation: "eq", value: "a" }),
        ),
      ),
    ),
    services: {},
    refused: /under a rule/,
  },
  "a ticket": {
    resources: unit("x"),
    constraints: [element("rsc_ticket", { rsc: "x", ticket: "site" })],
    services: {},
    refused: /Booth/,
  },
  "fence devices for all nodes replace the watchdog": {
    properties: fenced,
    resources: [ipmi("a"), ipmi("b"), unit("x"), unit("y")],
    constraints: [location("x", "c", "-INFINITY"), location("ipmi-a", "a", "-INFINITY")],
    services: { x: { proof: "operator" }, y: { proof: "watchdog" } },
    fences: ["a", "b"].map((node) => ({
      nodes: [node],
      plugs: undefined,
      action: "reboot",
      parameters: { ip: `bmc-${node}` },
      secrets_file: `/etc/quorumbeat/ipmi-${node}.secrets`,
    })),
  },
  "without a topology, devices are alternatives": {
    properties: { ...fenced, "stonith-action": "off" },
    resources: [pdu("left"), pdu("right")],
    services: {},
    fences: [{ level: undefined, action: "off", plugs: { a: "1", b: "2", c: "3" } }, { level: 2 }],
  },
  "a topology with two power supplies": {
    properties: fenced,
    resources: [ipmi("a"), pdu("left"), pdu("right")],
    others: {
      "fencing-topology": [
        level("a", "1", "ipmi-a"),
        level("a", "5", "left,right"),
        level("b", "1", "left,right"),
        level("c", "1", "right"),
      ].join(""),
    },
    services: {},
    fences: [
      { name: "ipmi-a", level: undefined },
      { nodes: ["a"], level: 2, plugs: { a: "1" } },
      { nodes: ["b"], level: undefined },
      { nodes: ["a"], level: 2 },
      { nodes: ["b", "c"], level: undefined },
    ],
  },
  "half of a fencing level is not used": {
    properties: fenced,
    resources: [pdu("left"), pdu("right", "external/rackpdu"), unit("x")],
    others: { "fencing-topology": ["a", "b", "c"].map((node) => level(node, "1", "left,right")).join("") },
    services: { x: { proof: "watchdog" } },
    refused: /primitive right .* only the agents of fence-agents/,
  },
  "one management controller for several nodes": {
    properties: fenced,
    resources: [ipmi("a", "a b c"), unit("x")],
    services: { x: { proof: "watchdog" } },
    refused: /the same machine/,
  },
  SBD: {
    properties: { ...fenced, "have-watchdog": "true" },
    resources: [primitive("sbd", "stonith:external/sbd"), unit("x")],
    services: { x: { proof: "watchdog" } },
  },
}
