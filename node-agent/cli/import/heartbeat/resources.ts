/**
 * Chooses the kind of resource for a member of a group. Heartbeat calls `SCRIPT ARGUMENTS start` from
 * resource.d, or else from init.d, without a timeout. Most scripts that it ships only call an OCF agent.
 */
import { basename, dirname } from "node:path"
import { addressBytes, addressText, parseAddress } from "../../../../protocol/configuration/address.ts"
import { replicatedDisk } from "../../../resources/ocf/description.ts"
import { type Remark, remarkOf, type Table, withoutReview } from "../draft.ts"
import { looksSecret } from "../secrets.ts"
import { prefixOf, unitOf } from "../values.ts"
import { isAddress, type Member } from "./haresources.ts"

/** The entries of resource.d, with the target of each symbolic link. Undefined if it cannot be read. */
export type Scripts = ReadonlyMap<string, string> | undefined

export interface Translation {
  /** Besides the name. Empty if it is refused. */
  readonly keys: Table
  readonly remark: Remark
}

export function translated(member: Member, scripts: Scripts): Translation {
  const { script, values } = member
  if (isAddress(script)) return addressOf(member)
  if (!scriptName.test(script)) return refused("expected the name of a script in resource.d or init.d")
  const withoutPaths = values.map((value) => value.replace(/^([\w.-]+:)?\/[\w./-]*$/, "/"))
  if (looksSecret("", withoutPaths.join(" ")))
    return refused("an argument seems to be a password; move it into a file that only root can read")
  if (isDrbd(script)) return diskOf(member)
  if (script === "drbdupper" || (script === "drbd" && !scripts?.has(script)))
    return refused("DRBD is imported only from drbddisk, and without stacking")
  const target = scripts?.get(script) ?? ""
  if (basename(dirname(target)) === "init.d" && values.length === 0) return unitFor(basename(target), scripts)
  const parameters = wrappers.get(script)
  if (parameters !== undefined) return agentFor(member, parameters)
  const isOwn = scripts?.has(script) ?? usualScripts.test(script)
  if (!isOwn && values.length === 0) return unitFor(script, scripts)
  return commandFor(member, isOwn || scripts === undefined ? "/etc/ha.d/resource.d" : "/etc/init.d")
}

export const scriptName = /^\w[\w.@+-]{0,99}$/

/** Scripts without arguments that are usually in resource.d. */
const usualScripts = /^(killnfsd|drbdlinks|AudibleAlarm|WinPopup|WAS|ids|.*\.(sh|pl|py))$/

export function isDrbd(script: string): boolean {
  return /^(drbd|data)disk$/.test(script)
}

function refused(reason: string): Translation {
  return { keys: {}, remark: remarkOf("refused", reason) }
}

/** `ADDRESS[/MASK][/INTERFACE[:LABEL]][/BROADCAST]` */
function addressOf({ values: [text = ""] }: Member): Translation {
  const [, given = "", mask, device, label, broadcast] =
    /^([^/]+)(?:\/([\d.]+))?(?:\/([A-Za-z][\w.-]*)(:[\w.-]+)?)?(?:\/([\d.]+))?\/?$/.exec(text) ?? []
  const address = parseAddress(given)
  const full = address?.includes(":") ? 128 : 32
  const prefix = mask === undefined ? full : prefixOf(mask)
  if (address === undefined || prefix === undefined || prefix > full)
    return refused("expected ADDRESS/PREFIX/INTERFACE with a literal address, for example 10.0.0.50/24/eth0")
  const highest = addressBytes(address).map(
    (byte, index) => byte | (0xff >> Math.min(Math.max(prefix - 8 * index, 0), 8)),
  )
  const differences = [
    mask === undefined && "because it has no netmask",
    label !== undefined && "without the label",
    broadcast !== undefined && broadcast !== addressText(highest) && "without its own broadcast address",
  ].filter(Boolean)
  const keys = { kind: "ip", address: `${address}/${prefix}`, device }
  return {
    keys,
    remark: remarkOf(
      "changed",
      differences.length === 0
        ? withoutReview(`virtual IP ${keys.address}, which is now monitored and has no alias such as eth0:0`)
        : [`virtual IP ${keys.address}`, ...differences].join(", "),
    ),
  }
}

/** Above systemd's own 90 s, and enough for the recovery of a journal. */
const timeouts = { start_timeout_ms: 300_000, stop_timeout_ms: 100_000 }

/** A crash never moved a group, so the cluster restarts in place as often as the default threshold allows. */
const monitoring = { monitor_timeout_ms: 40_000, restart_limit: 2 }
const monitored = "Heartbeat did not monitor it, but the cluster restarts it twice and then moves the service"

function diskOf({ values: [name = "all", more] }: Member): Translation {
  if (name === "all" || more !== undefined) return refused("name one DRBD resource, as in drbddisk::r0")
  return {
    keys: {
      kind: "ocf",
      agent: replicatedDisk,
      parameters: { drbd_resource: name },
      ...timeouts,
      monitor_timeout_ms: 20_000,
    },
    remark: remarkOf(
      "changed",
      `${replicatedDisk} with replicas = true, which starts first. Disable the unit drbd, and prepare DRBD's file as docs/how-to/set-up/redis-drbd.md describes`,
    ),
  }
}

function unitFor(script: string, scripts: Scripts): Translation {
  const doubt = scripts === undefined ? " (assumed, because there is no resource.d beside haresources)" : ""
  return {
    keys: { kind: "systemd", unit: unitOf(script.replace(/\.sh$/, "")), ...timeouts, ...monitoring },
    remark: remarkOf("changed", `a systemd unit${doubt}; ${monitored}`),
  }
}

/** The OCF parameters that the arguments of Heartbeat's scripts become. Those with `?` may be missing. */
const wrappers = new Map(
  Object.entries({
    Filesystem: "device directory fstype? options?",
    LVM: "volgrpname",
    Raid1: "raidconf raiddev",
    ICP: "driveid device",
    LinuxSCSI: "scsi",
    ServeRAID: "serveraid mergegroup",
    MailTo: "email subject?",
    Delay: "startdelay? stopdelay?",
    IPsrcaddr: "ipaddress",
    SendArp: "ip nic",
    portblock: "protocol portno action",
    Xinetd: "service",
    apache: "configfile?",
    db2: "instance",
  }).map(([script, names]) => [script, names.split(" ")]),
)

function agentFor({ script, values: given }: Member, names: readonly string[]): Translation {
  const values = script === "SendArp" ? given.flatMap((value) => value.split("/")) : given
  if (values.length > names.length || names[values.length]?.endsWith("?") === false)
    return refused(`expected ${script}::${names.join("::").replaceAll("?", "").toUpperCase()}`)
  const parameters = Object.fromEntries(values.map((value, index) => [names[index]?.replace("?", ""), value]))
  if (/^(gfs2?|ocfs2)$/.test(parameters.fstype)) return refused("cluster file systems are not supported")
  const agent = `ocf:heartbeat:${script}`
  const keys = { kind: "ocf", agent, parameters, ...timeouts, ...monitoring }
  if (script === "MailTo")
    return {
      keys,
      remark: remarkOf(
        "changed",
        `${agent}, which mails each start and stop; for mail about failures, see \`quorumbeat alerts add --help\``,
      ),
    }
  if (script !== "Delay")
    return { keys, remark: remarkOf("changed", `the OCF agent of that name; ${monitored}`) }
  const longest = Math.ceil(Math.max(0, ...values.map(Number)) * 1_000)
  if (Number.isNaN(longest)) return refused("expected seconds, as in Delay::5::0")
  return {
    keys: {
      ...keys,
      parameters: { ...parameters, mondelay: "0" },
      start_timeout_ms: timeouts.start_timeout_ms + longest,
      stop_timeout_ms: timeouts.stop_timeout_ms + longest,
    },
    remark: remarkOf("changed", `${agent}, which delays starts and stops, but no checks`),
  }
}

/** Many scripts fail to stop what is not running. Heartbeat accepts that if their status agrees. */
const lenientStop = '"$0" "$@" stop || "$0" "$@" status 2>&1 | grep -Eqi "stopped|not running"'

/** It gets no monitor, because Heartbeat never required that `status` finds a running resource. */
function commandFor({ script, values }: Member, folder: string): Translation {
  const call = [`${folder}/${script}`, ...values]
  return {
    keys: {
      kind: "command",
      start: [...call, "start"],
      stop: ["/bin/sh", "-c", lenientStop, ...call],
      ...timeouts,
    },
    remark: remarkOf(
      "changed",
      `a command that calls the script in ${folder}, unmonitored as before, but with timeouts, and without \`status\` before a start`,
    ),
  }
}
