// Real agents with programs whose sockets the gate cannot close (SPEC GB2).

import { afterAll, expect, it } from "vitest"
import type { Keys, ServicePlan } from "../../support/cluster/cluster-toml.ts"
import { controlGroup, startSystemd } from "../../support/drivers/entries.ts"
import { timeout, useLab } from "../lab.ts"
import { operatorOf } from "../rehearse/operator.ts"

const nodes = ["n1", "n2", "n3"]
const sites = [{ name: "main", nodes }]

/** Opens its socket as soon as /run/NAME.open exists. */
const server = `my $name = $ARGV[0];
if ($name =~ /^tap/) { open(T, "+<", "/dev/net/tun") and ioctl(T, 0x400454ca, my $request = pack("Z16 s x22", $name, 2)) or die $! }
select(undef, undef, undef, 0.2) until -e "/run/$name.open";
if ($name eq "dhcp") { socket(S, 2, 2, 0) and bind(S, pack("S n x12", 2, 67)) or die $! }
else { socket(S, $name eq "xdp" ? 44 : 17, 3, 0) or die $! }
sleep;`

const daemon = (name: string, prefix = ""): Keys => ({
  kind: "command",
  start: [
    "/bin/sh",
    "-c",
    `${prefix} setsid perl /run/server ${name} >/dev/null 2>&1 & echo $! >/run/${name}.pid`,
  ],
  stop: ["/bin/sh", "-c", `kill $(cat /run/${name}.pid); rm -f /run/${name}.pid`],
})

/** Like Docker, it runs a container outside the caller's processes. The container `lldpd` is the node's own. */
const engine = `#!/bin/sh
describe() { echo "{\\"Name\\":\\"/$1\\",\\"Config\\":{},\\"State\\":{\\"Pid\\":$(systemctl show -P MainPID raw@$1)}}"; }
case $1 in
  start | stop) systemctl $1 raw@$2 ;;
  ps) echo 1 2 3 4 ;;
  container) echo "[$(describe container),$(describe wrapped),$(describe lldpd),$(describe guest),$(describe boxed)]" ;;
esac`

const oneshot = "[Service]\nType=oneshot\nRemainAfterExit=yes"
const units = {
  raw: "[Service]\nExecStart=/usr/bin/perl /run/server unit",
  "raw@": "[Service]\nExecStart=/usr/bin/perl /run/server %i",
  "raw@guest": "[Service]\nExecStart=/usr/bin/nsenter --net=/run/netns/gt-guest perl /run/server guest",
  machine: `${oneshot}\nExecStart=-/bin/sh -c 'true; /nonexistent/virsh start mail'`,
  group: `Wants=member.service raw@lldpd.service\n${oneshot}\nExecStart=/bin/true`,
  member: "PartOf=group.service\n[Service]\nExecStart=/usr/bin/perl /run/server member",
  wrapped: `${oneshot}\nExecStart=/usr/local/bin/docker start wrapped\nExecStop=/usr/local/bin/docker stop wrapped`,
}
const container = (verb: string, name = "container") => ["/usr/local/bin/docker", verb, name]

const cases = [
  { name: "packet", resource: daemon("packet"), socket: "a packet socket" },
  { name: "xdp", resource: daemon("xdp"), socket: "an XDP socket" },
  { name: "dhcp", resource: daemon("dhcp"), socket: "a DHCP server socket" },
  { name: "unit", resource: { kind: "systemd", unit: "raw.service" }, socket: "a packet socket" },
  { name: "bare", resource: daemon("bare", "env -i"), socket: "a packet socket" },
  { name: "member", resource: { kind: "systemd", unit: "group.service" }, socket: "a packet socket" },
  { name: "wrapped", resource: { kind: "systemd", unit: "wrapped.service" }, socket: "a packet socket" },
  {
    name: "container",
    resource: { kind: "command", start: container("start"), stop: container("stop") },
    socket: "a packet socket",
  },
]

/** `natted` has a port of a bridge without an uplink, a tap device as with slirp, and a macvlan of its own. */
const networks = `for name in direct guest bridged natted; do ip netns add gt-$name; done
for name in direct guest; do
  ip link add link eth0 name lan0 netns gt-$name type macvlan
done
for name in bridged natted; do
  ip link add br-$name up type bridge
  ip tuntap add tap-$name mode tap
  ip link set tap-$name up master br-$name
  ip link add to-$name up master br-$name type veth peer name lan0 netns gt-$name
done
ip link add link eth0 name uplink up master br-bridged type macvlan
for name in direct guest bridged natted; do ip -n gt-$name link set lan0 up; ip -n gt-$name link set lo up; done
ip -n gt-natted tuntap add tap0 mode tap
ip -n gt-natted link set tap0 up
ip -n gt-natted link add link lan0 name inner up type macvlan`

/** A script file that starts and stops one thing, and also starts the node's own `lldpd`. */
const script = `#!/bin/sh
case $1 in
  MASTER) systemctl start raw@lldpd; $2 start "$3" ;;
  BACKUP) $2 stop "$3" ;;
esac`
const scripted = (...words: readonly string[]): Keys => ({
  kind: "command",
  start: ["/bin/sh", "/run/script", "MASTER", ...words],
  stop: ["/bin/sh", "/run/script", "BACKUP", ...words],
})

const withOwnNetwork = [
  ...["tap-bridged", "tap-natted"].map((name) => ({ name, resource: daemon(name) })),
  { name: "scripted", resource: scripted("systemctl", "raw@scripted") },
  { name: "harmless", resource: scripted("systemctl", "raw@harmless") },
  { name: "boxed", resource: scripted("docker", "boxed") },
  { name: "machine", resource: { kind: "systemd", unit: "machine.service" } },
  ...["direct", "bridged", "natted"].map((name) => ({
    name,
    resource: daemon(name, `nsenter --net=/run/netns/gt-${name}`),
  })),
  { name: "private", resource: daemon("private", "unshare --net") },
  {
    name: "guest",
    resource: { kind: "command", start: container("start", "guest"), stop: container("stop", "guest") },
  },
]

const lab = useLab({
  name: "ungated",
  sites,
  hasWitness: false,
  machines: {
    sites,
    overlays: { "/run": ["*"], "/usr/local/bin": ["docker"] },
    setup: `printf '%s\\n' '${server}' >/run/server; mount -t cgroup2 none /sys/fs/cgroup`,
  },
  services: [...cases, ...withOwnNetwork, { name: "plain", resource: daemon("plain") }].map(
    ({ name, resource }, index): ServicePlan => ({
      name,
      keys: { proof: "gate", nodes: ["n1", "n2"] },
      resources: [
        { kind: "ip", name: "address", address: `10.97.0.${50 + index}/32`, device: "eth0" },
        { name: "server", ...resource },
      ],
    }),
  ),
  companions: async ({ machines }) => {
    for (const machine of ["n1", "n2"].map((name) => machines.of(name))) {
      await machine.turnOn()
      machine.run("sh", "-ec", networks)
      await startSystemd(machine)
      const write = (path: string, text: string) =>
        machine.run("sh", "-c", 'printf "%s\\n" "$1" >$0', path, text)
      for (const [name, text] of Object.entries(units))
        write(`/run/units/${name}.service`, `[Unit]\nDefaultDependencies=no\n${text}`)
      write("/run/script", script)
      machine.run("touch", "/run/scripted.open", "/run/boxed.open")
      write("/usr/local/bin/docker", engine)
      machine.run("chmod", "+x", "/usr/local/bin/docker")
      machine.run(
        "sh",
        "-ec",
        "touch /run/unrelated.open /run/lldpd.open; systemctl daemon-reload; systemctl start raw@lldpd",
      )
      machine.start("unrelated", ["perl", "/run/server", "unrelated"])
    }
  },
})
const { run } = operatorOf(lab)

afterAll(async () => {
  await lab.cluster.turnOff(...nodes)
  lab.machines.of("n1").run("find", controlGroup, "-type", "d", "-delete")
})

const serviceNamed = async (name: string) =>
  (await lab.statusOf(lab.agent("n3"))).services.find((each) => each.name === name)
const stateOf = (name: string) => async () => (await serviceNamed(name))?.state

it("[GB8] a service with its own way onto the LAN keeps running, and is impaired until that is gone", async () => {
  const impaired = async () =>
    (await lab.statusOf(lab.agent("n3"))).services
      .filter(({ impairment }) => impairment !== undefined)
      .map(({ name }) => name)
      .sort()
  for (const { name } of withOwnNetwork) await expect.poll(stateOf(name), { timeout }).toBe("running")
  await expect
    .poll(impaired, { timeout })
    .toEqual(["boxed", "bridged", "direct", "guest", "machine", "scripted", "tap-bridged"])
  expect(await serviceNamed("direct")).toMatchObject({
    state: "running",
    impairment: { cause: "ungated-network", detail: "perl bypasses the gate through its own interface lan0" },
  })
  expect((await run("n3", "status")).output).toContain("behind NAT")
  for (const node of ["n1", "n2"]) lab.machines.of(node).run("ip", "link", "delete", "uplink")
  await expect
    .poll(impaired, { timeout: 60_000 + timeout })
    .toEqual(["boxed", "direct", "guest", "machine", "scripted"])
}, 240_000)

it.each(cases)("[GB2] no node keeps running $name once it opens $socket", async ({ name, socket }) => {
  await expect.poll(stateOf(name), { timeout }).toBe("running")
  // The owner's program opens it late, and the successor's at its start.
  for (const node of ["n2", "n1"]) lab.machines.of(node).run("touch", `/run/${name}.open`)
  const unable = { cause: "ungated-socket", detail: `perl uses ${socket}, which the gate cannot fence` }
  await expect
    .poll(async () => (await serviceNamed(name))?.unable, { timeout })
    .toMatchObject([unable, unable])
  const servers = () =>
    nodes.filter((node) => lab.machines.of(node).succeeds("pgrep", "-f", `perl /run/server ${name}$`))
  await expect.poll(servers, { timeout }).toEqual([])
})

it("[GB2] other programs' sockets have no effect, and a cleanup allows another start", async () => {
  expect(lab.machines.of("n1").child("unrelated").isRunning).toBe(true)
  await expect.poll(stateOf("plain"), { timeout }).toBe("running")
  expect(JSON.stringify(await serviceNamed("plain"))).not.toContain("ungated-socket")
  expect((await run("n3", "status")).output).toContain('Set proof = "watchdog"')
  lab.machines.of("n1").run("rm", "/run/packet.open")
  expect((await run("n1", "service cleanup packet")).status).toBe(0)
  await expect.poll(stateOf("packet"), { timeout }).toBe("running")
})
