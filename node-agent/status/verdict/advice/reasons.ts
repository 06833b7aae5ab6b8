/**
 * The short reasons that `quorumbeat status` shows: what each means, and what to do about it.
 *
 * The keys of the tables are unions that the program uses, so the compiler finds a missing reason.
 */

import { defaultPaths } from "../../../../protocol/default-paths.ts"
import type { DropReason } from "../../../../protocol/frames/frame.ts"
import type { Cause } from "../../../core/replicated/cause.ts"

export interface Explanation {
  /** One sentence. */
  readonly means: string
  /** One sentence. */
  readonly advice: string
}

/** The members of a union that are plain words, without patterns such as `http-${number}`. */
export type Words<Reason extends string> = Reason extends string
  ? Record<never, never> extends Record<Reason, unknown>
    ? never
    : Reason
  : never

export const nothing = "No action is needed."
const resetRecord = "correct its clock, stop its agent, remove its state.json, and start the agent again."

/** Why datagrams were dropped. `status --all` shows the counts after `dropped`. */
export const dropped: Readonly<Record<DropReason | "foreign" | "oversized" | "shed", Explanation>> = {
  "too-short": {
    means: "A datagram was too short to come from a node.",
    advice: "Look for another program that sends to the ring's port.",
  },
  "too-long": {
    means: "A datagram was too long to come from a node.",
    advice: "Look for another program that sends to the ring's port.",
  },
  "not-ours": {
    means: "A datagram did not come from Quorumbeat.",
    advice: "Look for another program that sends to the ring's port.",
  },
  version: {
    means: "The sender has no protocol version in common with this node.",
    advice: "Upgrade the older node: adjacent versions are compatible.",
  },
  "wrong-cluster": {
    means: "A node of another cluster sends to this one.",
    advice: "Give each cluster its own port or network, and check the addresses in both files.",
  },
  "unknown-node": {
    means: "A datagram came from a node that is not in the configuration.",
    advice: "If the node was removed, stop its agent; otherwise give all nodes the same cluster.toml.",
  },
  "not-for-us": {
    means: "A datagram was meant for another node.",
    advice: "Check whether two nodes have each other's address, or the same id.",
  },
  "unknown-key": {
    means: "A datagram was encrypted with a ring key that this node does not have.",
    advice:
      "If the node was down during a key rotation, copy `ring.key` to it from another node and restart its agent.",
  },
  "no-session": {
    means: "A datagram arrived before the two nodes had agreed on session keys, for example after a restart.",
    advice: nothing,
  },
  "stale-incarnation": {
    means: "A datagram was sent to or by a previous incarnation of a node, from before its last restart.",
    advice:
      "If the count keeps rising, look for a node that others show as `down` although its agent is running. It has " +
      `started without its state.json while its clock was behind: ${resetRecord}`,
  },
  replayed: {
    means: "A datagram arrived a second time, too late or too often.",
    advice: "If the count keeps rising, look for a loop in the network, or for a replay attack.",
  },
  forged: {
    means: "A datagram was not encrypted with the ring key that it names, or was modified in transit.",
    advice: "Compare the ring keys of the nodes; if they are identical, someone is sending forged datagrams.",
  },
  malformed: {
    means: "An authentic datagram has contents that this version cannot read.",
    advice: "Check that the versions of the agents are at most one apart.",
  },
  foreign: {
    means: "A datagram came from an address that is not in the configuration.",
    advice: "Find its sender, or correct the node's address in cluster.toml.",
  },
  oversized: {
    means: "A datagram was longer than the receive buffer.",
    advice: "Look for another program that sends to the ring's port.",
  },
  shed: {
    means: "A sender sent more datagrams than the agent accepts.",
    advice: "Find the sender and keep it off the ring's network with a firewall.",
  },
}

const minorAdvice =
  "Repair the resource. It is tried again within a minute, or at once after `quorumbeat service cleanup SERVICE`."

/** Why a node cannot run a service (`unable` in JSON), or had to stop one. */
export const unable: Readonly<Record<Exclude<Cause, "probe-failed" | "left-alone">, Explanation>> = {
  "no-control": {
    means: "The agent's control process is not running, so nothing can be started.",
    advice: "It is restarted automatically; if it stays down, read the agent's log.",
  },
  "no-gate": {
    means: "The node has no working gate, the kernel rule that fences virtual IPs and ports.",
    advice: "Run `quorumbeat doctor --only gate` on that node. The agent retries automatically.",
  },
  "ungated-socket": {
    means: "A program of the service opened a socket that would keep working behind a closed gate.",
    advice:
      'Set proof = "watchdog", or "operator" with a fence device. If you reconfigure the program instead, run ' +
      "`quorumbeat service cleanup SERVICE` on each node.",
  },
  "unknown-sockets": {
    means:
      "The agent cannot tell whether the service has a socket that the gate cannot fence. The service keeps running.",
    advice:
      "On that node, check that `systemctl status` and `docker ps` or `podman ps` work. The agent asks again every minute.",
  },
  "ungated-network": {
    means:
      "A program of the service has its own connection to the LAN, which the gate cannot close. The service keeps running.",
    advice:
      'After a failover, the service could run twice. Set proof = "watchdog", or "operator" with a fence device. ' +
      "You can also put a Docker or podman container behind NAT.",
  },
  flowtable: {
    means: "The node's firewall has a flowtable, whose connections would keep flowing through a closed gate.",
    advice:
      'Remove what `nft list flowtables` shows, or set proof = "watchdog", or "operator" with a fence device.',
  },
  "no-watchdog": {
    means: "The watchdog that fences the service is not armed on the node.",
    advice: "Check that the device exists and no other process has it open; `status --all` shows the reason.",
  },
  "no-interface": {
    means: "The interface for the virtual IP does not exist on the node, or cannot take the address.",
    advice:
      "Correct the address, its prefix or the setting that is named, or create the interface. If that node is in another subnet, give the service " +
      "an address for each subnet, with `sites` or `nodes` on each. Write a routed address as /32 or /128, with `device`.",
  },
  "no-carrier": {
    means: "The interface for the virtual IP has no link.",
    advice: "Check the cable and the switch port.",
  },
  "address-in-use": {
    means: "Another machine is already using the virtual IP.",
    advice:
      "Find that machine with `arping`. If it runs this service, check whether this node still belongs to the cluster. Otherwise remove the address there.",
  },
  "own-address": {
    means: "The node has the virtual IP, but the agent did not add it.",
    advice: "Correct the address in cluster.toml, or remove it from the node's network configuration.",
  },
  isolated: {
    means:
      "The node has lost the network of the service's clients, and another node has not. Another link keeps it in the ring.",
    advice:
      "Check the cable, the VLAN of the node's switch port, and the uplink of that switch or hypervisor.",
  },
  "captures-route": {
    means:
      "The virtual IP's network contains another node or the witness, which the node reaches by another route.",
    advice:
      "Correct the prefix, or write the address as /32 or /128, which adds no route. If the address is not valid at " +
      "that node's site, limit it with `sites` and add an address for that site.",
  },
  "check-fails": {
    means: "The node does not pass a health check in the service's `require`.",
    advice: "Repair what the check looks at. The node is eligible again as soon as it passes.",
  },
  "rp-filter": {
    means:
      "The route back to clients uses another interface than the virtual IP, so strict `rp_filter` drops their packets.",
    advice:
      "On that node, run `sysctl -w net/ipv4/conf/INTERFACE/rp_filter=2`, and add the setting to /etc/sysctl.d.",
  },
  "port-taken": {
    means: "Another program on the node listens on a port that the service needs.",
    advice: "Stop that program, or give it another port or address. `ss -tulpn` lists the listeners.",
  },
  "no-route": {
    means:
      "The node lacks the owner's default route or port redirect. The service's start may add it, or another route may replace it.",
    advice:
      "Add it to the node. If the service adds it, `quorumbeat rehearse` confirms that and clears this warning.",
  },
  "unmanaged-mount": {
    means: "A unit pulls in a mount that the cluster does not manage, so two nodes may mount it at once.",
    advice:
      "Unmount it on the standbys, and add the mount unit to the service, before the unit that needs it.",
  },
  "unhealthy-container": {
    means: "A container is paused, or fails its own healthcheck. The cluster does not restart it for that.",
    advice:
      "Unpause the container, or read its healthcheck's output with `docker inspect` or `podman inspect`.",
  },
  "preferred-failed": {
    means: "A preferred resource has failed. The service runs without it unless another node does better.",
    advice: minorAdvice,
  },
  "optional-failed": {
    means: "An optional resource has failed. The service runs without it.",
    advice: minorAdvice,
  },
  "resource-starting": {
    means:
      "A preferred or optional resource has been starting for more than 5 s. The service runs without it.",
    advice: "If the start usually takes less time, read the resource's log on that node.",
  },
  "resource-stuck": {
    means:
      "A preferred or optional resource has failed to stop, so a switchover would leave the service down.",
    advice: "End the resource's processes on that node, or repair its stop. The agent repeats the stop.",
  },
  "no-program": {
    means: "A program, agent or unit of the service is missing, or cannot be run.",
    advice: "Install or repair it on the node, or correct its path in cluster.toml.",
  },
  "invalid-settings": {
    means:
      "A database's configuration has an error, so it ignores the agent's settings, or a Compose stack has changed.",
    advice: "Correct what `quorumbeat status` names; the agent checks again automatically.",
  },
  "external-service": {
    means: "An external service that a resource needs is unreachable from the node, or denies it access.",
    advice: "`quorumbeat status` names the service; check the route to it and the node's credentials.",
  },
  "cannot-write": {
    means: "The agent cannot write a file that it needs before it can start a service.",
    advice: "Free some space or repair the disk; the agent retries automatically.",
  },
  "right-ended": {
    means: "The node's lease expired before it could start the service.",
    advice:
      "The start is retried automatically; if this happens often, the machine is too slow for the profile.",
  },
  disabled: {
    means: "The service would do damage as configured, so no node starts it.",
    advice: `\`quorumbeat config check ${defaultPaths.config}\` shows the cause; correct the file and apply it.`,
  },
  "found-active": {
    means:
      "The service was found running on a node whose agent had not started it, and is being stopped there.",
    advice: "Make sure that nothing but Quorumbeat starts it, for example an enabled systemd unit.",
  },
}
