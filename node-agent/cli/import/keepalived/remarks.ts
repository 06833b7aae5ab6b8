/** What the ledger says about the settings that have no part in the draft. */
import { notNeeded, type Remark, remarkOf } from "../draft.ts"
import type { Statement } from "./syntax.ts"

/** For a lost setting that is not missed. */
export function needless(why: string): Remark {
  return remarkOf("lost", notNeeded(why))
}

const stays = "keep it in keepalived, without VRRP"
const loadBalancer = `Quorumbeat is not a load balancer; ${stays}`
const mail = needless("the rules of the alerts decide what is sent, and when")
export const unknownKeyword = "unknown at this place; check it with `keepalived -t`"
const unused = needless("no imported instance tracks it")

/** Everything in these blocks shares their fate. */
const blocks: readonly (readonly [RegExp, string | Remark])[] = [
  [/^(virtual_server(_group)?|SSL)$/, loadBalancer],
  [/^(static_(ipaddress|routes|rules)|track_group)$/, "move it to the machine's network configuration"],
  [/^(vrrp_script|vrrp_track_process|(vrrp_)?track_file)$/, unused],
  [/^bfd_instance$/, `Quorumbeat has no BFD; ${stays}`],
  [/^authentication$/, needless("the ring key encrypts all heartbeats")],
  [/^(garp_group|linkbeat_interfaces|interface_up_down_delays)$/, needless("tunes keepalived itself")],
]

const settings: readonly (readonly [RegExp, string | Remark])[] = [
  [/^global_defs$/, needless("only holds other settings")],
  [/^(smtp_\w+|no_email_faults|no_checker_emails)$/, mail],
  [/^(lvs_(?!id)\w+|checker_\w+|nftables_ipvs\w*|rs_init_notifies|net_namespace_ipvs)$/, loadBalancer],
  [/^(enable_(snmp\w*|traps|dbus)|snmp_socket|dbus_\w+)$/, "use the metrics and `quorumbeat status --json`"],
  [/^((vrrp_)?notify_(fifo\w*|priority_changes)|fifo_write_\w+)$/, "nothing is written to the FIFO"],
  [/^notify_(deleted|master_rx_lower_pri)$/, "there is no such event"],
  [/^(startup|shutdown)_script(_timeout)?$/, "run the script from a systemd unit of its own"],
  [/^(use_(vmac(_addr)?|ipvlan)|vmac_\w+)$/, "no virtual MAC, so neighbours must accept gratuitous ARP"],
  [
    /^(no_accept|vrrp_strict|strict_mode)$/,
    "the owner accepts packets to its virtual IPs; filter them in its firewall",
  ],
  [/^enable_script_security$/, "the agent does not check who may write the scripts"],
  [/^dont_track_primary$/, "a node whose interface has no carrier cannot have an address on it"],
  [/^promote_secondaries$/, "set the sysctl of this name yourself"],
  [/^vrrp_sync_group$/, "names no instance in group { }, so keepalived ignores it too"],
  [/^vrrp_startup_delay$/, "the agent does not wait; order its unit after what it needs"],
  [/^(vrrp_)?garp_master_refresh$/, "the agent decides when it repeats its gratuitous ARP"],
  [/^state$/, needless("the cluster chooses the owner")],
  [/^(router_id|lvs_id)$/, needless("nodes have names")],
  [/^script_user$/, needless("no imported script runs as this user")],
  [/^default_interface$/, needless("applies to static addresses")],
  [/^(vrrp_)?(garp|gna|min_garp)\w*$/, needless("the agent repeats its announcements")],
  [/^(accept|init_fail)$/, needless("always so")],
  [
    /^(vrrp_)?(virtual_router_id|version|native_ipv6|mcast_\w+|unicast_\w+|track_src_ip|check_unicast_src|old_unicast_checksum|skip_check_adv_addr|(lower|higher)_prio_\w+|log_unknown_vrids|global_tracking|sync_group_tracking_weight)$/,
    needless("belongs to the VRRP protocol"),
  ],
  [
    /^(vrrp_(priority|no_swap|cpu_affinity|rt_priority|rlimit_rt\w+|iptables|ipsets|netlink_\w+|rx_bufs_\w+|process_name)|bfd_\w+|nftables\w*|process_\w+|reload_\w+|m(ax|in)_auto_priority\w*|linkbeat_use_polling|dynamic_interfaces|disable_local_igmp|kernel_rx_buf_size|include_check|random_seed|umask|debug|instance|use_pid_dir|child_wait_time|namespace_with_ipsets|tmp_config_directory|config_save_dir|data_use_instance)$/,
    needless("tunes keepalived itself"),
  ],
]

export function remarkOn(statement: Statement): Remark {
  const { keyword } = statement
  const reasons = [reasonIn(settings, keyword)]
  // The keywords of a tracked script are its own, whatever they mean elsewhere.
  for (let block: Statement | undefined = statement; block !== undefined; block = block.parent)
    reasons.unshift(reasonIn(blocks, block.keyword))
  const reason = reasons.find((each) => each !== undefined) ?? unknownKeyword
  return typeof reason === "string" ? { verdict: "lost", reason } : reason
}

function reasonIn(table: typeof settings, keyword: string): string | Remark | undefined {
  return table.find(([shape]) => shape.test(keyword))?.[1]
}

/** Whether the word is one of the common keywords of an instance or a script. */
export function isKeyword(word: string): boolean {
  return /^(auth_(type|pass)|state|interface|virtual_router_id|priority|advert_int|nopreempt|preempt_delay|unicast_src_ip|script|interval|timeout|weight|fall|rise)$/.test(
    word,
  )
}
