/**
 * Two virtual machines with systemd, softdog and one disk that both use, serving NFS with the files and commands of
 * docs/how-to/set-up/recipes.md. The service is moved, and then its node loses power. A client keeps one mount, one open file and
 * its lock throughout. The client is a network namespace of a1.
 */

import { blocksBelow } from "../support/pages/pages.ts"
import { PairedMachine } from "./pair.ts"
import { clusterFiles } from "./pair-files.ts"
import { makePairImage } from "./pair-image.ts"

const [onBoth = "", onOne = "", toml = "", mount = ""] = blocksBelow(
  "docs/how-to/set-up/recipes.md",
  "## An NFS server",
).map(({ text }) => text)
/** The slow machines need a longer watchdog timeout than the nodes of the page. */
const service = toml.slice(toml.indexOf("[[service]]"))

const serves = "ip address | grep -q 10.0.0.82 && exportfs | grep -q /srv/nfs/share"
const hasStopped = [
  "! grep -q ' /srv/nfs ' /proc/mounts",
  "! pgrep -x 'nfsd|nfsdcld|rpc.mountd'",
  "! ip address | grep -q 10.0.0.82",
].join(" && ")

/** `say` gets each step that succeeded, and `reported` each command. Fails with the first step that does not. */
export async function serveFiles(
  workplace: string,
  say: (text: string) => void,
  reported: (text: string) => void,
): Promise<void> {
  const image = await makePairImage(workplace, {
    modules: ["softdog", "bridge", "veth", "nfsd", "nfsv4"],
    packages: ["systemd", "sysvinit-utils", "hostname", "findutils", "netbase", ...libraries],
    fetched: [
      "nfs-kernel-server",
      "nfs-common",
      "libnfsidmap1",
      "rpcbind",
      "libevent-core-2.1-7",
      "libwrap0",
    ],
    files: { ...system, ...clusterFiles(workplace, service, "watchdog = { timeout_s = 45 }") },
  })
  const a1 = new PairedMachine(1, image, workplace, reported, true)
  const a2 = new PairedMachine(2, image, workplace, reported, true)
  const written: string[] = []
  /** After a lost lock, Linux fails each write to the open file. */
  const write = async (text: string, server: PairedMachine): Promise<void> => {
    written.push(text)
    await a1.run(`/bin/echo ${text} >&7 && sync /mnt/lines`)
    const found = (await server.run("cat /srv/nfs/share/lines")).trim().split(/\r?\n/)
    if (found.join() !== written.join()) throw new Error(`${server.name} has ${found}, expected ${written}`)
    await server.run(`grep "POSIX.* WRITE .*:$(stat -c %i /srv/nfs/share/lines) " /proc/locks`)
  }
  try {
    await Promise.all([a1, a2].map(prepare))
    await a1.run("sh -e /test/on-one")
    await a1.run("quorumbeat config check /etc/quorumbeat/cluster.toml --resources")
    await a1.run("sh -e /test/client")
    await Promise.all([a1, a2].map((machine) => machine.run("systemctl start quorumbeat")))
    // Otherwise the service starts on the node whose watchdog is armed first.
    await a1.until("orders the service to itself", moveTo(a1))
    await a1.until("serves", serves)
    await a1.run("nsenter --net=/run/netns/client sh -e /test/mount && exec 7>>/mnt/lines && flock 7")
    await write("at the start", a1)
    say("     a1 serves, and a client has locked a file")

    await a1.run(moveTo(a2))
    await a2.until("serves", serves)
    await a1.run(hasStopped)
    await write("after the switchover", a2)
    say("     moved to a2; the client has its data and its lock")

    await a2.cutPower()
    await a1.until("took over", serves)
    await write("after the power failure", a1)
    say("     a1 took over after a power failure; the client has its data and its lock")

    await a1.run("exportfs -u 10.0.0.0/24:/srv/nfs/share")
    await a1.until("has exported it again", serves)
    await write("after the export was lost", a1)
    say("     the monitor found a lost export")

    await a1.run("quorumbeat service stop nfs")
    await a1.until("has stopped", hasStopped)
    await a1.run("e2fsck -fn /dev/vdb")
    say("     stopped, and the file system is clean")
  } catch (cause) {
    say(await a1.run("tail -n 50 /var/lib/agent.log").catch(String))
    throw cause
  } finally {
    await Promise.all([a1, a2].map((machine) => machine.cutPower()))
  }
}

/** Not on the terminal, where the command waits for one minute. An emulated switchover can take longer. */
function moveTo({ name }: PairedMachine): string {
  return `quorumbeat service move nfs ${name} </dev/null >/dev/null`
}

async function prepare(machine: PairedMachine): Promise<void> {
  await machine.boot()
  await machine.run("sh -e /test/installed && sh -e /test/on-both")
  await machine.run(`cp /etc/quorumbeat/${machine.name}.key /etc/quorumbeat/node.key && quorumbeat init`)
}

/** For the fetched packages. */
const libraries = ["libsqlite3-0", "libtirpc3", "libdevmapper1.02.1", "libkeyutils1", "libnsl2"]

const system = {
  "test/on-both": onBoth,
  "test/on-one": onOne,
  "test/mount": mount,
  // The work of udev and of the packages' scripts, which leave the server running.
  "test/installed": `mkdir -p /dev/disk/by-id /mnt /var/lib/nfs/sm /var/lib/nfs/sm.bak /var/lib/nfs/v4recovery /run/rpcbind
ln -s /dev/vdb ${/\/dev\/disk\/\S+/.exec(onOne)?.[0]}
cp /usr/share/nfs-common/conffiles/* /etc
touch /etc/exports /var/lib/nfs/etab /var/lib/nfs/rmtab
systemctl daemon-reload
systemctl start nfs-server
`,
  "test/client": `ip link set eth0 down
ip address flush dev eth0
ip link set eth0 name cable up
ip link add eth0 address 52:54:00:00:01:01 up type bridge
ip address add 10.0.0.1/24 dev eth0
ip link set cable master eth0
ip netns add client
ip link add client up master eth0 type veth peer eth0 netns client
ip -n client address add 10.0.0.9/24 dev eth0
ip -n client link set eth0 up
`,
  "etc/passwd":
    "root:x:0:0::/root:/bin/sh\n_rpc:x:100:65534::/:\nstatd:x:101:65534::/:\nnobody:x:65534:65534::/:\n",
  "etc/group": "root:x:0:\nnogroup:x:65534:\n",
  "etc/hosts": "127.0.0.1 localhost\n10.0.0.1 a1\n10.0.0.2 a2\n",
  "etc/os-release": "ID=debian\n",
  "etc/machine-id": `${"0123456789abcdef".repeat(2)}\n`,
  "etc/systemd/system/commands.service": "[Service]\nExecStart=/init commands\n",
  // Real-time processes leave too little time for others in software emulation.
  "etc/default/quorumbeat": "QUORUMBEAT_OPTIONS=--scheduling none\n",
  "etc/systemd/system/quorumbeat.service.d/log.conf": "[Service]\nStandardError=append:/var/lib/agent.log\n",
}
