/**
 * Messages of Corosync, Pacemaker and DRBD that operators search for: what each means there and here, how to
 * check it, and what to do.
 */
import type { Explanation } from "../../status/verdict/advice/reasons.ts"

interface KnownMessage extends Explanation {
  /** The message as it is commonly quoted. */
  readonly message: string
  /** Matches the message in a log line. */
  readonly pattern: RegExp
}

export const messages: readonly KnownMessage[] = [
  {
    message: "TOTEM: Retransmit timeout",
    pattern: /retransmit/i,
    means:
      "Corosync retransmits messages that a member has missed. Here, an unacknowledged frame is retransmitted after `retransmit_ms`.",
    advice:
      "Check with `quorumbeat ping --all`, and repair the link that loses packets. Do not start by raising timeouts.",
  },
  {
    message: "Token Not Received",
    pattern: /token (has )?not (been )?received/i,
    means:
      "The token of the ring is late, because a member or the network is slow. Here, the ring lease then expires (`ring-lease-lapsed`).",
    advice: "Check with `quorumbeat doctor --only links --only real-time --only cpu-pressure` on each node.",
  },
  {
    message: "FAILED TO RECEIVE",
    pattern: /failed to receive/i,
    means:
      "A member of Corosync's ring receives the token but not the messages, often because of multicast or the MTU. Here, messages travel with the token, by unicast only.",
    advice: "Check with `quorumbeat ping --all`, which finds paths that drop large frames.",
  },
  {
    message: "Token lost",
    pattern: /token (was )?lost|lost the token|processor failed, forming new/i,
    means:
      "The ring has lost a member or its network, and a new membership forms. Here, the nodes are in state `gather` for a few tenths of a second.",
    advice:
      "Check with `quorumbeat status`, which shows the node that is down. If none is, look for packet loss: `quorumbeat ping --all`.",
  },
  {
    message: "Dual-primary detected",
    pattern: /dual.?primary|split.?brain/i,
    means:
      "Two nodes wrote to the same data. Here, the alert `dual-active` reports that a service was active on two nodes.",
    advice:
      "Stop the service with `quorumbeat service stop SERVICE`, and compare the data of both nodes before you start it again.",
  },
  {
    message: "UNCLEAN",
    pattern: /unclean/i,
    means:
      "Pacemaker does not know whether a lost node has stopped, and waits for fencing. Here, its services are `blocked`.",
    advice:
      "Check with `quorumbeat status`. Make sure that the node is off, then run `quorumbeat fence confirm NODE --yes`.",
  },
  {
    message: "OFFLINE",
    pattern: /\boffline\b/i,
    means: "The node is not a member of the cluster. Here, its state is `down`.",
    advice:
      "Start the machine and its agent: `systemctl start quorumbeat`. Then check with `quorumbeat status`.",
  },
  {
    message: "Expected votes, Highest expected",
    pattern: /expected votes|highest expected/i,
    means:
      "Corosync compares the configured votes with the highest number that it has seen. They differ after a change that has not reached all nodes. Here, the votes of all configured nodes count, and all nodes of a ring have the same configuration.",
    advice: "Check with `quorumbeat status --all`, under `configuration`.",
  },
]
