/** Services that `quorumbeat import` makes at the start of each course, from keepalived and from Pacemaker. */
import { execFileSync } from "node:child_process"
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { getStaticTOMLValue, parseTOML } from "toml-eslint-parser"
import type { Keys, ServicePlan } from "../../support/cluster/cluster-toml.ts"
import { builtProgram } from "../../support/cluster/workplace.ts"
import { probePort } from "../../support/virtual-ips/ports.ts"
import { atVirtualIp } from "../clients/way.ts"
import { fenceAgent } from "../fencing/pdu.ts"
import { hasSites, type Plan } from "../plan.ts"
import { answeringAt } from "./address.ts"
import { filesystemOf, onSharedDisk, writerOf } from "./disks.ts"
import { atFirstSite, type Service } from "./service.ts"

const nodesOf = ({ sites }: Plan): readonly string[] => sites[0]?.nodes ?? []
const hostIn = (plan: Plan, host: number): string => `10.98.${hasSites(plan) ? 1 : 0}.${host}`
const virtualIpIn = (plan: Plan): string => hostIn(plan, 160)

/** Its notify script sets a state that outlasts a boot, as one does that enables a cron job. */
export const keepalived: Service = {
  name: "keepalived",
  ...atFirstSite,
  hasAddresses: true,
  resources: () => [],
  expand(own, plan) {
    const nodes = nodesOf(plan)
    const files = Object.fromEntries(nodes.map((node, index) => [node, keepalivedConf(plan, index)]))
    return imported(own, files, ["keepalived", "--shared-data=no", ...nodes.map((node) => `${node}=${node}`)])
  },
  boot: (plan) => `cat >/run/notify <<END
#!/bin/sh
if [ "\\$3" = MASTER ]; then touch $(dirname "$0")/master; else rm -f $(dirname "$0")/master; fi
END
chmod 755 /run/notify
${answeringAt([virtualIpIn(plan)])}`,
  ways: (plan, machines) => atVirtualIp("echo", virtualIpIn(plan), probePort, machines.at("a")),
  isActiveOn: (machine) => existsSync(machine.folder("master")),
}

function keepalivedConf(plan: Plan, index: number): string {
  return `global_defs {
  script_user root
}
vrrp_instance keepalived {
  interface eth0
  virtual_router_id 5
  priority ${100 - 10 * index}
  nopreempt
  unicast_src_ip ${hostIn(plan, index + 1)}
  virtual_ipaddress {
    ${virtualIpIn(plan)}/24
  }
  notify /run/notify
}
`
}

const groupPort = 7108

const sharedDisk = onSharedDisk("pacemaker", groupPort)

/** Without it, the last member of the group is dead and cannot start. */
export const lastMemberDirectory = "/run/statistics"

/** A group of `Filesystem`, `anything`, which runs the writer, and a `Dummy`. */
export const pacemaker: Service = {
  ...sharedDisk,
  boot: (plan) => `${sharedDisk.boot?.(plan)}\nmkdir -p ${lastMemberDirectory}`,
  expand(own, plan) {
    const files = { "corosync.conf": corosyncConf(plan), "cib.xml": cib(nodesOf(plan)) }
    return imported(own, files, ["pacemaker", ...Object.keys(files)])
  },
}

function corosyncConf(plan: Plan): string {
  const nodes = nodesOf(plan).map(
    (name, index) =>
      `node {\nname: ${name}\nnodeid: ${index + 1}\nring0_addr: ${hostIn(plan, index + 1)}\n}\n`,
  )
  return `totem {\nversion: 2\ncluster_name: chaos\n}\nnodelist {\n${nodes.join("")}}\n`
}

function cib(nodes: readonly string[]): string {
  const ocf = (type: string): string => `class="ocf" provider="heartbeat" type="${type}"`
  const writer = { binfile: process.execPath, cmdline_options: writerOf("pacemaker", groupPort).join(" ") }
  const plugs = { pcmk_host_map: nodes.map((node) => `${node}:${node}`).join(";") }
  return `<cib validate-with="pacemaker-3.7" admin_epoch="0" epoch="1" num_updates="0"><configuration>
<crm_config/>
<nodes>${nodes.map((name, index) => `<node id="${index + 1}" uname="${name}"/>`).join("")}</nodes>
<resources>
  ${primitive("pdu", `class="stonith" type="${fenceAgent}"`, plugs)}
  <group id="pacemaker">
    ${primitive("mount", ocf("Filesystem"), filesystemOf("pacemaker"))}
    ${primitive("writer", ocf("anything"), writer)}
    ${primitive("statistics", ocf("Dummy"), { state: `${lastMemberDirectory}/state` })}
  </group>
</resources>
<constraints/>
</configuration><status/></cib>`
}

function primitive(id: string, agent: string, parameters: Readonly<Record<string, string>>): string {
  const pairs = Object.entries(parameters).map(
    ([name, value]) => `<nvpair id="${id}-${name}" name="${name}" value="${value}"/>`,
  )
  return `<primitive id="${id}" ${agent}>
<instance_attributes id="${id}-parameters">${pairs.join("")}</instance_attributes>
<operations><op id="${id}-monitor" name="monitor" interval="3s"/></operations>
</primitive>`
}

interface Draft {
  readonly service: readonly { readonly name: string; readonly resource: readonly Keys[] }[]
}

/** The services of the draft, with the ticket and the nodes that the layout needs. */
function imported(
  own: ServicePlan,
  files: Readonly<Record<string, string>>,
  words: readonly string[],
): readonly ServicePlan[] {
  const cwd = mkdtempSync(join(tmpdir(), "import-"))
  for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text)
  const command = [process.env[builtProgram] ?? "", "import", ...words, "--output", "draft.toml"]
  execFileSync(process.execPath, command, { cwd, encoding: "utf8" })
  const draft: unknown = getStaticTOMLValue(parseTOML(readFileSync(join(cwd, "draft.toml"), "utf8")))
  rmSync(cwd, { recursive: true })
  return (draft as Draft).service.map(({ name, resource, ...keys }) => ({
    name,
    keys: { ...keys, ...own.keys },
    resources: resource,
  }))
}
