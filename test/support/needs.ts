/**
 * What end-to-end tests require of the machine beyond `npm ci`. `npm run test:install` installs the Debian
 * packages. Test files with unmet requirements are skipped, and fail in continuous integration (`runner/needs-runner.ts`).
 */
import { spawnSync } from "node:child_process"
import { existsSync, readdirSync } from "node:fs"
import { join } from "node:path"
import { isNpmCacheComplete } from "./runner/npm-cache.ts"

export interface Need {
  /** Human-readable name of the program, library or privilege that a test uses. */
  readonly what: string
  readonly isThere: () => boolean
  /** The Debian package that provides it. Undefined if none does. */
  readonly package: string | undefined
  /** Names of files below `test/e2e`, without folder and `.test.ts` or `.long.test.ts`. */
  readonly tests: readonly string[]
}

const databaseUpgrades = ["database-upgrade", "database-upgrade-pairs", "whole-cluster"]

const withHealthPorts = ["load-balancer", "patroni-haproxy", "patroni-answers"]

const databasePages = ["postgresql-upgrades", "postgresql-from-patroni"]

const withNewSites = ["adding-sites", "new-site", "two-sites-page", "wan-profile"]

const corosyncPages = ["proxmox-page", "pcs-page", "qnetd-changes", "forced-quorum"]

const cutOvers = ["from-keepalived", "from-pacemaker"]

const likePacemaker = ["like-pacemaker", "like-pacemaker-placement"]

const firstYear = ["lifecycle-page", "routine-page", "plain-reboot"]

const withContainers = [
  ...firstYear,
  "readme",
  "readme-from-alone",
  "readme-own-witness",
  "each-format",
  "service-add",
  "debian-units",
  "recipes",
  ...cutOvers,
]

const withCorosync = [
  "qnetd",
  "qnetd-heuristics",
  "qnetd-outage",
  "qnetd-setup",
  "qnetd-tls",
  ...corosyncPages,
]

const withCompose = ["compose", "compose-add", "driver-contract"]

const withLiveDemo = ["dashboard-states", "dashboard-demo"]

const withNamespaces = [
  ...withLiveDemo,
  "ansible",
  ...withContainers,
  ...databasePages,
  ...withNewSites,
  ...withHealthPorts,
  "gated-port",
  "haproxy-checks",
  ...databaseUpgrades,
  ...["old-addresses", "gate-podman", "compose", "compose-add", "many-addresses", "fast-profile"],
  ...["address-changes", "dashboard", "docs", "failover", "gate", "gate-forwarding", "haproxy", "hosts"],
  "chaos",
  "incidents",
  "postgresql-backups",
  "copies",
  "disk-faults",
  ...["timeline", "switchover"],
  "address-routes",
  "advice",
  "dns-name-server",
  "dns-sites",
  "ways",
  "doctor",
  "driver-contract",
  "gate-firewall",
  "gate-translation",
  "interrupted-run",
  "link-faults",
  "site-addresses",
  ...["address-lists", "jobs"],
  "site-faults",
  "witness-path",
  "witness-route",
  "witness-package",
  "witness-deploy",
  "machines",
  "prechecks",
  ...["ungated-sockets", "ungated-guest"],
  "saved-firewall",
  ...["rehearse-addresses", "rehearse-database"],
  ...[
    "ip-resource",
    "joining",
    "import-draft",
    "like-heartbeat",
    "like-keepalived",
    "like-keepalived-habits",
    "stopping-keepalived",
    "routes",
    ...likePacemaker,
    "joining-watchdog",
    "flapping",
    "links",
    "live-state",
    "emergency",
    "postgresql-abandoned",
    "postgresql-cluster",
    "postgresql-rolled-back",
    "postgresql-daily",
    "postgresql-sites",
    "postgresql-forced",
    "postgresql-tablespaces",
    "postgresql-way-back",
    "qnetd",
    "qnetd-tls",
    "redis",
    "spare-links",
    "virtual-ips",
  ],
  "qnetd-outage",
  "qnetd-setup",
  ...corosyncPages,
]

export const needs: readonly Need[] = [
  {
    what: "the right to create namespaces and to mount (root, in a container with CAP_SYS_ADMIN)",
    isThere: mayCreateNamespaces,
    package: undefined,
    tests: [
      ...withNamespaces,
      "ocf-agents",
      "stored-data",
      "stored-data-previous",
      "traffic-class",
      "heartbeat-disk",
    ],
  },
  {
    what: "root, to act as another user",
    isThere: () => process.getuid?.() === 0,
    package: undefined,
    tests: ["as-user", "mail"],
  },
  program("script", "bsdutils", ["as-user"]),
  program("ip", "iproute2", [
    ...withNamespaces,
    "ocf-agents",
    "stored-data",
    "stored-data-previous",
    "traffic-class",
  ]),
  program("nft", "nftables", [...withNamespaces, "watchdog"]),
  program("sysctl", "procps", [...withNamespaces, "fence-devices", "stored-data", "stored-data-previous"]),
  program("ping", "iputils-ping", [
    "like-heartbeat",
    ...withNewSites,
    "address-routes",
    "advice",
    "old-addresses",
    "many-addresses",
    "fast-profile",
    "gate",
    "gate-firewall",
    "gate-forwarding",
    "gate-translation",
    "rehearse-addresses",
    "virtual-ips",
  ]),
  program("arping", "arping", ["gate", "ip-resource"]),
  program("fence_ipmilan", "fence-agents", ["fence-devices"]),
  program("fence_dummy", "fence-agents", ["chaos", "live-state"]),
  program("ipmi_sim", "openipmi", ["fence-devices"]),
  program("ipmitool", "ipmitool", ["fence-devices"]),
  {
    what: "the OCF resource agents",
    isThere: () => existsSync("/usr/lib/ocf/resource.d/heartbeat"),
    package: "resource-agents",
    tests: [
      "chaos",
      "driver-contract",
      "from-pacemaker",
      "like-heartbeat",
      ...likePacemaker,
      "ocf-agents",
      "prechecks",
      "recipes",
      "redis",
    ],
  },
  // The OCF agent for file systems calls it.
  program("modprobe", "kmod", ["chaos", "ocf-agents"]),
  program("mkfs.ext4", "e2fsprogs", [
    "chaos",
    "recipes",
    "postgresql-hung-disk",
    "ocf-agents",
    "routine-page",
    "heartbeat-disk",
  ]),
  {
    what: "libfaketime",
    isThere: () => fakeTimeLibrary() !== undefined,
    package: "libfaketime",
    tests: ["clock-step"],
  },
  {
    what: "PostgreSQL 15",
    isThere: () => existsSync("/usr/lib/postgresql/15/bin/postgres"),
    package: "postgresql-15",
    tests: [
      "service-add",
      "lifecycle-page",
      "plain-reboot",
      "adding-sites",
      "chaos",
      "driver-contract",
      "patroni-answers",
      "postgresql",
      "postgresql-adoption",
      ...databasePages,
      ...["postgresql-archive", "postgresql-archive-faults", "postgresql-slots", "postgresql-backups"],
      "postgresql-abandoned",
      "postgresql-cluster",
      "postgresql-rolled-back",
      "postgresql-durability",
      "postgresql-files",
      "postgresql-daily",
      "postgresql-housekeeping",
      "postgresql-replay",
      "postgresql-locks",
      "postgresql-failed-promotion",
      "postgresql-layout",
      "postgresql-restored",
      "postgresql-hung-disk",
      "postgresql-tablespaces",
      "postgresql-way-back",
      "postgresql-settings",
      "postgresql-sites",
      "postgresql-forced",
      "rehearse-database",
      ...databaseUpgrades,
    ],
  },
  {
    what: "TUN devices",
    isThere: () => existsSync("/dev/net/tun"),
    package: undefined,
    tests: [
      ...databasePages,
      ...withNewSites,
      "chaos",
      "dns-sites",
      "ways",
      "postgresql-sites",
      "postgresql-forced",
      "rehearse-database",
      "site-faults",
      "witness-path",
      ...databaseUpgrades,
    ],
  },
  program("dnsmasq", "dnsmasq-base", ["chaos"]),
  program("nginx", "nginx", [...withContainers, "chaos", "incidents"]),
  program("curl", "curl", [
    "incidents",
    "import-draft",
    "like-keepalived",
    "like-keepalived-habits",
    ...withContainers,
    "witness-package",
    "repository",
    ...withHealthPorts,
    ...databasePages,
  ]),
  program("patroni", "patroni", ["patroni-haproxy", "patroni-answers", "postgresql-from-patroni"]),
  program("etcd", "etcd-server", ["patroni-answers", "postgresql-from-patroni"]),
  program("named", "bind9", [
    "debian-units",
    "two-sites-page",
    "chaos",
    "dns-name-server",
    "dns-sites",
    "ways",
  ]),
  program("nsupdate", "bind9-dnsutils", ["two-sites-page", "chaos", "dns-name-server", "dns-sites", "ways"]),
  program("unbound", "unbound", ["dns-sites", "ways"]),
  program("bird", "bird2", ["ways"]),
  program("strace", "strace", ["disk-faults"]),
  program("hcloud", "hcloud-cli", ["pointers", "pointer-probe"]),
  program("haproxy", "haproxy", [
    "debian-units",
    "load-balancer",
    "patroni-haproxy",
    "haproxy",
    "haproxy-checks",
    "ways",
  ]),
  program("socat", "socat", [
    "like-heartbeat",
    "incidents",
    ...withLiveDemo,
    "witness-path",
    ...databasePages,
    ...withNewSites,
    "chaos",
    "dns-sites",
    "gate-podman",
    "live-state",
    "postgresql-abandoned",
    "postgresql-cluster",
    "postgresql-rolled-back",
    "postgresql-daily",
    "postgresql-sites",
    "postgresql-forced",
    "postgresql-tablespaces",
    "postgresql-way-back",
    "rehearse-database",
    "spare-links",
    "ways",
    ...databaseUpgrades,
  ]),
  program("chromium-headless-shell", "chromium-headless-shell", [
    "page-script",
    "dashboard",
    ...withLiveDemo,
  ]),
  {
    what: "PostgreSQL 17 or later, with its binaries in $POSTGRESQL_BIN",
    isThere: () => existsSync(join(process.env.POSTGRESQL_BIN ?? "/nowhere", "pg_walsummary")),
    package: undefined,
    tests: ["postgresql-slot-sync", "postgresql-upgrades"],
  },
  program("pgbackrest", "pgbackrest", ["postgresql-backups"]),
  program("redis-server", "redis-server", ["debian-units", "redis", "like-pacemaker-placement"]),
  program("cc", "gcc", ["adjusted-clocks"]),
  {
    what: "the headers of the C library",
    isThere: () => existsSync("/usr/include/time.h"),
    package: "libc6-dev",
    tests: ["adjusted-clocks"],
  },
  program("prometheus-alertmanager", "prometheus-alertmanager", ["alertmanager"]),
  program("prometheus", "prometheus", ["monitoring"]),
  program("qemu-system-x86_64", "qemu-system-x86", ["watchdog", "recipes", ...withCompose]),
  // These two packages have no units, so installing them starts no daemon.
  program("libvirtd", "libvirt-daemon", ["recipes"]),
  program("virsh", "libvirt-clients", ["recipes"]),
  program("catatonit", "catatonit", ["recipes"]),
  program("stonith", "cluster-glue", ["like-heartbeat"]),
  program("dbus-daemon", "dbus", ["recipes"]),
  {
    what: "the network plugins of Podman",
    isThere: () => existsSync("/usr/lib/cni/bridge"),
    package: "containernetworking-plugins",
    tests: ["recipes", ...withCompose],
  },
  program("busybox", "busybox-static", ["gate-podman", "watchdog", "recipes"]),
  program("podman", "podman", ["gate-podman", "recipes", ...withCompose]),
  program("podman-compose", "podman-compose", withCompose),
  program("crun", "crun", ["gate-podman", "recipes", ...withCompose]),
  program("iptables", "iptables", ["doctor", "gate-podman", "recipes", ...withCompose]),
  program("cpio", "cpio", ["watchdog", "recipes"]),
  program("xz", "xz-utils", ["watchdog", "recipes"]),
  {
    what: "a network, or npm's cache with all packages of the program",
    isThere: isNpmCacheComplete,
    package: undefined,
    tests: ["npm-install", "each-format"],
  },
  program("killall", "psmisc", ["stopping-keepalived"]),
  program("systemctl", "systemd", ["stopping-keepalived"]),
  program("keepalived", "keepalived", [
    "stopping-keepalived",
    "import-draft",
    "from-keepalived",
    "like-keepalived",
    "like-keepalived-habits",
  ]),
  program("dbus-daemon", "dbus", ["from-pacemaker"]),
  program("corosync", "corosync", [...withCorosync, "from-pacemaker", ...likePacemaker]),
  program("corosync-qdevice", "corosync-qdevice", withCorosync),
  program("sshd", "openssh-server", [...corosyncPages, "ansible", "from-keepalived"]),
  program("pcs", "pcs", ["pcs-page"]),
  program("pacemakerd", "pacemaker", ["pcs-page", "from-pacemaker", ...likePacemaker]),
  program("cibadmin", "pacemaker-cli-utils", ["pcs-page", "from-pacemaker", ...likePacemaker]),
  program("crm_verify", "pacemaker-cli-utils", ["cib-inputs"]),
  program("corosync-qnetd-tool", "corosync-qnetd", ["qnetd-setup", "qnetd-tls"]),
  program("pk12util", "libnss3-tools", ["qnetd-tls"]),
  program("lintian", "lintian", ["debian-package", "witness-package"]),
  program("ansible-playbook", "ansible-core", ["ansible"]),
  {
    what: "apt for Python",
    isThere: () => existsSync("/usr/lib/python3/dist-packages/apt"),
    package: "python3-apt",
    tests: ["ansible"],
  },
  program("rpmbuild", "rpm", ["rpm-package", "each-format", "repository"]),
  program("rpmlint", "rpmlint", ["rpm-package"]),
  program("apt-ftparchive", "apt-utils", ["repository"]),
  program("createrepo_c", "createrepo-c", ["repository"]),
  program("dnf", "dnf", ["repository"]),
  program("zypper", "zypper", ["repository"]),
  program("gpg", "gpg", ["repository"]),
  program("gpg-agent", "gpg-agent", ["repository"]),
  program("exim4", "exim4-daemon-light", ["mail"]),
  program("python3", "python3", ["mail"]),
  program("openssl", "openssl", [
    "mail",
    "import-draft",
    "like-keepalived",
    "like-keepalived-habits",
    ...withContainers,
    "own-witness",
    "rpm-package",
    "witness-package",
  ]),
  program("zsh", "zsh", ["completions"]),
  program("fish", "fish", ["completions"]),
  program("systemctl", "systemd", [
    "incidents",
    "chaos",
    "driver-contract",
    "prechecks",
    "watchdog",
    ...["ungated-sockets", "ungated-guest"],
    "debian-package",
    ...corosyncPages,
  ]),
  program("runlevel", "systemd-sysv", [...firstYear, "debian-units", "service-add", "recipes", ...cutOvers]),
  program("systemd-nspawn", "systemd-container", [
    ...withContainers,
    "ansible",
    "rpm-package",
    "repository",
    "debian-package",
    "witness-package",
  ]),
  {
    what: "an x64 processor",
    isThere: () => process.arch === "x64",
    package: undefined,
    tests: ["watchdog", "recipes"],
  },
]

/** Describes what the end-to-end test file `<name>.test.ts` needs and this machine does not have. */
export function missingFor(name: string): readonly string[] {
  return needs
    .filter(({ tests, isThere }) => tests.includes(name) && !isThere())
    .map(({ what, package: from }) => (from === undefined ? what : `${what} (package ${from})`))
}

/** A test file with a missing requirement is skipped on a developer's machine and fails in CI. */
export function treatmentOf(missing: readonly string[], isContinuousIntegration: boolean) {
  if (missing.length === 0) return "run"
  return isContinuousIntegration ? "fail" : "skip"
}

/** Debian keeps the library in a directory that is named after the architecture. */
export function fakeTimeLibrary(): string | undefined {
  return readdirSync("/usr/lib")
    .map((folder) => join("/usr/lib", folder, "faketime/libfaketimeMT.so.1"))
    .find((path) => existsSync(path))
}

export function mayCreateNamespaces(): boolean {
  mayCreate ??=
    spawnSync("unshare", ["--net", "--pid", "--fork", "--mount-proc", "true"], { stdio: "ignore" }).status ===
    0
  return mayCreate
}

let mayCreate: boolean | undefined

function program(name: string, from: string, tests: readonly string[]): Need {
  return { what: name, isThere: () => isOnPath(name), package: from, tests }
}

/** An ordinary user's PATH may not include the directories of system programs. */
export function isOnPath(name: string): boolean {
  const folders = [...(process.env.PATH ?? "").split(":"), "/usr/sbin", "/sbin"]
  return folders.some((folder) => existsSync(join(folder, name)))
}
