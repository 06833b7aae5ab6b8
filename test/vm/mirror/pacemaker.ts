/**
 * The benchmark's service under Corosync and Pacemaker, with DRBD on the spare disks.
 * Corosync and DRBD wait as long for a silent node as the lab's agents and mirrors do. Two things favour Pacemaker:
 * the fence agent succeeds at once, and DRBD has no fence-peer handler to wait for.
 */
import type { Guest } from "./guest.ts"
import type { Lab } from "./lab.ts"
import { dataDirectory, installUnit } from "./ledger.ts"
import { virtualIp } from "./service.ts"

const files = {
  "/etc/corosync/corosync.conf": `totem {
  version: 2
  cluster_name: lab
  token: 1800
}
quorum {
  provider: corosync_votequorum
  two_node: 1
}
logging {
  to_syslog: yes
}
nodelist {
${[1, 2].map((id) => `  node {\n    name: a${id}\n    nodeid: ${id}\n    ring0_addr: 10.0.0.${id}\n  }\n`).join("")}}
`,
  "/etc/drbd.d/data.res": `resource data {
  device /dev/drbd0; disk /dev/vdb; meta-disk internal;
  disk { c-plan-ahead 0; resync-rate 200M; c-min-rate 0; }
  net { ping-int 1; ping-timeout 15; connect-int 1; timeout 30; }
  on a1 { address 10.0.0.1:7789; }
  on a2 { address 10.0.0.2:7789; }
}
`,
  "/usr/sbin/fence_lab": `#!/bin/sh
grep -q action=metadata || exit 0
echo '<resource-agent name="fence_lab"><parameters/><actions><action name="reboot"/><action name="off"/></actions></resource-agent>'
`,
}

function attributes(
  id: string,
  values: Readonly<Record<string, string>>,
  tag = "instance_attributes",
): string {
  const pairs = Object.entries(values).map(
    ([name, value]) => `<nvpair id="${id}-${name}" name="${name}" value="${value}"/>`,
  )
  return `<${tag} id="${id}-${tag}">${pairs.join("")}</${tag}>`
}

function primitive(
  id: string,
  agent: string,
  values: Readonly<Record<string, string>> = {},
  more = "",
): string {
  const [kind, ...names] = agent.split(":")
  const provider = names.length > 1 ? `provider="${names[0]}"` : ""
  return `<primitive id="${id}" class="${kind}" ${provider} type="${names.at(-1)}">${attributes(id, values)}${more}</primitive>`
}

const monitors = `<operations><op id="promoted" name="monitor" role="Promoted" interval="29s"/>
<op id="unpromoted" name="monitor" role="Unpromoted" interval="31s"/></operations>`

const configuration = `<configuration><crm_config/><nodes/><resources>
<clone id="disks">${attributes("disks", { promotable: "true", notify: "true" }, "meta_attributes")}
${primitive("disk", "ocf:linbit:drbd", { drbd_resource: "data" }, monitors)}</clone>
<group id="service">${attributes("service", { "resource-stickiness": "100" }, "meta_attributes")}
${primitive("files", "ocf:heartbeat:Filesystem", { device: "/dev/drbd0", directory: dataDirectory, fstype: "ext4" })}
${primitive("address", "ocf:heartbeat:IPaddr2", { ip: virtualIp, cidr_netmask: "24" })}
${primitive("writer", "systemd:writer")}</group>
</resources><constraints>
<rsc_colocation id="together" rsc="service" with-rsc="disks" with-rsc-role="Promoted" score="INFINITY"/>
<rsc_order id="order" first="disks" first-action="promote" then="service" then-action="start"/>
</constraints></configuration>`

/** Takes the place of the agents. */
export async function startPacemaker(lab: Lab): Promise<void> {
  await lab.onBoth(async (guest) => {
    await guest.run("systemctl disable --now quorumbeat")
    await installUnit(guest)
    for (const [path, input] of Object.entries(files)) await guest.run(`cat >${path}`, { input })
    await guest.run(
      `chmod +x /usr/sbin/fence_lab && mkdir ${dataDirectory} && modprobe drbd && drbdadm create-md data && drbdadm up data`,
    )
  })
  const format = [
    ...[
      "drbdadm wait-connect data",
      "drbdadm new-current-uuid --clear-bitmap data/0",
      "drbdadm primary data",
    ],
    ...[
      "mkfs.ext4 -q -b 4096 /dev/drbd0",
      `mount /dev/drbd0 ${dataDirectory}`,
      `/lab/writer prepare ${dataDirectory}`,
    ],
    ...[`umount ${dataDirectory}`, "drbdadm secondary data"],
  ]
  await lab.a1.run(format.join(" && "))
  await lab.onBoth((guest) =>
    guest.run("drbdadm down data && systemctl enable --now corosync pacemaker && sync"),
  )
  await lab.a1.until("has a coordinator", "crm_mon -1 | grep 'Online: . a1 a2'")
  await lab.a1.run("cibadmin --replace --scope configuration --xml-pipe", { input: configuration })
  // The fencers do not notice a device that comes with a whole new configuration.
  const input = primitive("fence", "stonith:fence_lab", { pcmk_host_list: "a1 a2" })
  await lab.a1.run("cibadmin --create --scope resources --xml-pipe", { input })
  await lab.onBoth((guest) => guest.until("has its fence device", "stonith_admin -L | grep '^ *fence$'"))
}

/** Returns the primary. */
export async function pacemakerSettled(lab: Lab): Promise<Guest> {
  await lab.onBoth((guest) =>
    guest.until("is in sync", "grep 'Connected ro:.*Primary.* ds:UpToDate/UpToDate' /proc/drbd"),
  )
  await lab.a1.until("has nothing left to do", "crm_resource --wait")
  return (await lab.a1.run("cat /proc/drbd")).includes("ro:Primary") ? lab.a1 : lab.a2
}
