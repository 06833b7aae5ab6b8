/**
 * Pacemaker and Corosync as Debian packages them, with IPaddr2 and without STONITH (there is none here). Each node has
 * its own /etc/corosync, /var/lib, /run, /dev/shm and host name.
 */

import { spawnSync } from "node:child_process"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { waitFor } from "../../support/cluster/waiting.ts"
import type { Stage } from "../../support/virtual-ips/stage.ts"
import type { System } from "./system.ts"

export interface PacemakerSettings {
  /** Lines of corosync.conf's `totem` and of its `interface`. */
  readonly totem: string
  readonly link: string
  readonly monitorSeconds: number
}

export function pacemaker(name: string, title: string, settings: PacemakerSettings): System {
  const inside = (stage: Stage, node: string, command: string): readonly string[] => [
    ...stage.machines.of(node).inside,
    // Kills the shell's children too. A `crmadmin` that asks before the election would stay and spin.
    ...["timeout", "--signal=KILL", "15"],
    "sh",
    "-c",
    command,
  ]
  return {
    name,
    title,
    peer: "Pacemaker",
    // Token and pings have several periods, none of which is longer.
    heartbeat: 1_000,
    equipment: {
      disks: {
        configuration: { place: "/etc/corosync" },
        corosync: { place: "/var/lib/corosync", bytes: diskBytes },
        pacemaker: { place: "/var/lib/pacemaker", bytes: diskBytes },
      },
      overlays: { "/run": ["*"], "/dev/shm": ["*"], "/var/log": ["*"] },
      setup,
    },
    async prepare(stage) {
      for (const machine of stage.machines.all)
        writeFileSync(join(machine.folder("configuration"), "corosync.conf"), corosyncConf(stage, settings))
    },
    startOne(stage, node) {
      // Pacemaker ends with Corosync, and comes again with it.
      stage.machines.of(node).start("pacemaker", ["sh", "-c", "corosync -f & sleep 1; exec pacemakerd -f"])
    },
    async configure(stage) {
      const [first = ""] = stage.nodes
      const ask = (command: string): boolean => output(inside(stage, first, command)) !== undefined
      await until(120_000, () => ask("cibadmin --query >/dev/null && crmadmin --dc_lookup >/dev/null"))
      const option = (key: string, value: string): string =>
        `crm_attribute --type crm_config --name ${key} --update ${value}`
      const primitive =
        `<primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2">` +
        `<instance_attributes id="a"><nvpair id="a-ip" name="ip" value="${stage.floating.ipv4}"/>` +
        `<nvpair id="a-mask" name="cidr_netmask" value="24"/><nvpair id="a-nic" name="nic" value="eth0"/></instance_attributes>` +
        `<operations><op id="m" name="monitor" interval="${settings.monitorSeconds}s"/></operations></primitive>`
      for (const command of [
        option("stonith-enabled", "false"),
        "crm_attribute --type rsc_defaults --name resource-stickiness --update 100",
        `cibadmin --create --scope resources --xml-text '${primitive}'`,
      ])
        await until(30_000, () => ask(command))
    },
    async isWhole(stage) {
      return stage.nodes.every((node) => {
        const command = "crm_mon --one-shot --output-as text 2>/dev/null"
        const printed = output(inside(stage, node, command)) ?? ""
        const online = /Online: \[ (.*) \]/.exec(printed)?.[1]?.split(" ") ?? []
        return stage.nodes.every((each) => online.includes(each))
      })
    },
  }
}

function corosyncConf(stage: Stage, { totem, link }: PacemakerSettings): string {
  const nodes = stage.nodes.map(
    (node, index) =>
      `  node {\n    ring0_addr: ${stage.addressOf(node)}\n    name: ${node}\n    nodeid: ${index + 1}\n  }\n`,
  )
  return `totem {
  version: 2
  cluster_name: bench
  transport: knet
${totem}${link === "" ? "" : `  interface {\n    linknumber: 0\n${link}  }\n`}}
nodelist {
${nodes.join("")}}
quorum {
  provider: corosync_votequorum
}
logging {
  to_stderr: yes
  to_logfile: no
  to_syslog: no
}
`
}

const diskBytes = 500 * 2 ** 20

const setup = `mkdir -p /var/log/corosync /var/log/pacemaker /run/lock
for each in cib pengine blackbox cores; do mkdir -p /var/lib/pacemaker/$each; done
chown -R hacluster:haclient /var/lib/pacemaker /var/log/pacemaker`

/** `undefined`: it failed. */
function output([program = "", ...parameters]: readonly string[]): string | undefined {
  const { status, stdout } = spawnSync(program, parameters, { encoding: "utf8", timeout: 20_000 })
  return status === 0 ? stdout : undefined
}

async function until(limit: number, look: () => boolean): Promise<void> {
  await waitFor({ what: "pacemaker answers", limit, interval: 500 }, () => look() || undefined)
}
