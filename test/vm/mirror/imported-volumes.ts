/** A Pacemaker group on LVM on DRBD is imported on its primary. Its last member is a program that breaks. */
import { cibOf, element, meta, operations, parameters, primitive } from "../../support/migration/cib.ts"
import { order } from "../../support/migration/cib-cases.ts"
import type { Lab } from "./lab.ts"
import { dataDirectory, Ledger } from "./ledger.ts"
import { createDevice, cutOffPrimary, settled } from "./own-device.ts"
import { virtualIp } from "./service.ts"

const nodes = [1, 2].map((id) => `node {\nname: a${id}\nnodeid: ${id}\nring0_addr: 10.0.0.${id}\n}\n`)
const corosync = `totem {\ncluster_name: office\n}\nnodelist {\n${nodes.join("")}}\n`

const times = (interval: string): string =>
  operations(...["start", "stop"].map((name) => ({ name, timeout: "100s" })), {
    name: "monitor",
    interval,
    timeout: "60s",
  })

const cib = cibOf({
  resources: [
    element(
      "clone",
      { id: "disks" },
      meta({ promotable: "true", notify: "true" }),
      primitive("disk", "ocf:linbit:drbd", parameters({ drbd_resource: "data" }), times("10s")),
    ),
    element(
      "group",
      { id: "files" },
      primitive(
        "volumes",
        "ocf:heartbeat:LVM-activate",
        parameters({ vgname: "shop", vg_access_mode: "system_id" }),
        times("30s"),
      ),
      primitive(
        "mount",
        "ocf:heartbeat:Filesystem",
        parameters({ device: "/dev/shop/data", directory: dataDirectory, fstype: "ext4" }),
        times("30s"),
      ),
      primitive("address", "ocf:heartbeat:IPaddr2", parameters({ ip: virtualIp, cidr_netmask: "24" })),
      primitive("writer", "systemd:writer", times("10s")),
      primitive("stats", "systemd:stats", times("3s")),
    ),
  ],
  constraints: [
    element("rsc_colocation", {
      rsc: "files",
      "with-rsc": "disks",
      "with-rsc-role": "Promoted",
      score: "INFINITY",
    }),
    order("disks", "files", { "first-action": "promote", "then-action": "start" }),
  ],
}).replace(/<nodes>.*<\/nodes>/s, "<nodes/>")

/** As under Pacemaker, LVM must ignore the disk beneath DRBD, and must activate nothing by itself. */
const lvmSettings = `devices { global_filter = [ "a|^/dev/drbd|", "r|.*|" ] }
global { system_id_source = "uname" }
activation { auto_activation_volume_list = [] }
`
const statsUnit =
  "[Service]\nExecStartPre=/usr/bin/test ! -e /run/broken\nExecStart=/bin/sh -c ':>/run/started; exec sleep infinity'\n"

export async function runImportedVolumes(lab: Lab, say: (text: string) => void): Promise<void> {
  await importOnPrimary(lab)
  const ledger = new Ledger(lab)
  try {
    const first = await settled(lab, ledger)
    const second = lab.other(first)
    const writer = "systemctl show -p InvocationID writer"
    const before = await first.run(writer)
    await first.run("rm /run/started && systemctl kill -s KILL stats")
    await first.until("has restarted stats", "ls /run/started && systemctl is-active stats")
    await lab.healthy()
    if ((await first.run(writer)) !== before) throw new Error("the crash of stats has restarted the writer")
    say("     the last member was restarted alone after a crash")

    await lab.onBoth((guest) => guest.run("touch /run/broken"))
    await first.run("systemctl kill -s KILL stats")
    await ledger.verify(await ledger.served(second))
    await second.until("runs without stats", "quorumbeat status | grep 'runs on .* without stats'")
    await lab.onBoth((guest) => guest.run("rm /run/broken"))
    await second.run("quorumbeat service cleanup files")
    if ((await settled(lab, ledger)) !== second) throw new Error("the service has moved again")
    say("     the service moved once, and then ran without a last member that could start nowhere")

    await cutOffPrimary({ lab, ledger, primary: second, standby: first })
    await settled(lab, ledger)
    say("     a primary that was cut off has released its volumes, and has rejoined")
  } finally {
    ledger.close()
  }
}

async function importOnPrimary(lab: Lab): Promise<void> {
  const { a1 } = lab
  await createDevice(lab)
  await lab.onBoth(async (guest) => {
    await guest.run("cat >/etc/lvm/lvmlocal.conf && modprobe dm-mod", { input: lvmSettings })
    await guest.run("cat >/etc/systemd/system/stats.service", { input: statsUnit })
  })
  await a1.run("drbdadm up data && drbdadm primary --force data")
  await a1.run("vgcreate shop /dev/drbd0 && lvcreate -y -L 100M -n data shop && mkfs.ext4 /dev/shop/data")
  await a1.run("mount /dev/shop/data /mnt && /lab/writer prepare /mnt && umount /mnt")
  await a1.run("cat >corosync.conf", { input: corosync })
  await a1.run("cat >cib.xml", { input: cib })
  await a1.run("quorumbeat import pacemaker corosync.conf cib.xml && grep 'proof = .gate.' draft.toml")
  await a1.run("vgchange -an shop && udevadm settle && drbdadm down data")
  await a1.run("quorumbeat import apply draft.toml --yes")
}
