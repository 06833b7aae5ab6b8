/**
 * The short reasons that `quorumbeat status` shows: what each means, and what to do about it.
 *
 * The keys of the tables are unions that the program uses, so the compiler finds a missing reason.
 */
import type { DropReason } from "../../../protocol/frames/frame.ts"
import type { RefusalReason } from "../../../protocol/witness/lease.ts"
import type { QuarantineReason } from "../../core/quorum/pin.ts"
import type { Cause } from "../../core/replicated/cause.ts"
import type { WitnessFault } from "../../host/control/witness/witness-client.ts"

export interface Explanation {
  /** One sentence. */
  readonly means: string
  /** One sentence. */
  readonly advice: string
}

/** The members of a union that are plain words, without patterns such as `http-${number}`. */
type Words<Reason extends string> = Reason extends string
  ? Record<never, never> extends Record<Reason, unknown>
    ? never
    : Reason
  : never

const register =
  "Run `quorumbeat witness register --credential-file FILE` with the cluster.toml that the nodes use."
export const nothing = "Nothing is to be done."
const reclaim =
  "Make sure that no other copy of this machine runs, then run `quorumbeat witness reclaim --yes` here."
const recordAnew = "correct its clock, stop its agent, remove its state.json, and start the agent again."

/** Datagrams that were refused. `status --all` counts them after `dropped`. */
export const dropped: Readonly<Record<DropReason | "foreign" | "oversized" | "shed", Explanation>> = {
  "too-short": {
    means: "A datagram was shorter than any that nodes send.",
    advice: "Look for another program that sends to the ring's port.",
  },
  "too-long": {
    means: "A datagram was longer than any that nodes send.",
    advice: "Look for another program that sends to the ring's port.",
  },
  "not-ours": {
    means: "A datagram did not come from Quorumbeat.",
    advice: "Look for another program that sends to the ring's port.",
  },
  version: {
    means: "A node speaks no version of the protocol that this node speaks.",
    advice: "Upgrade the older node: neighbouring versions work together.",
  },
  "wrong-cluster": {
    means: "A node of another cluster sends to this one.",
    advice: "Give each cluster its own port or network, and check the addresses in both files.",
  },
  "unknown-node": {
    means: "A datagram names a sender that the configuration does not have.",
    advice: "If the node was removed, stop its agent; otherwise give all nodes the same cluster.toml.",
  },
  "not-for-us": {
    means: "A datagram was meant for another node.",
    advice: "Check whether two nodes have each other's address, or the same id.",
  },
  "unknown-key": {
    means: "A datagram was sealed with a ring key that this node does not have.",
    advice:
      "If the node was away while the key was changed, copy `ring.key` to it from another node and restart its agent.",
  },
  "no-session": {
    means: "A datagram came before both nodes had agreed on keys, as after a restart.",
    advice: nothing,
  },
  "stale-incarnation": {
    means: "A datagram was sent to or by a node as it was before its last restart.",
    advice:
      "If the number keeps growing, look for a node that others show as `down` although its agent runs. It has " +
      `started without a record while its clock was behind: ${recordAnew}`,
  },
  replayed: {
    means: "A datagram arrived a second time, too late or too often.",
    advice:
      "If the number keeps growing, look for a loop in the network, or for someone who repeats datagrams.",
  },
  forged: {
    means: "A datagram was not sealed with the ring key that it names, or was changed on its way.",
    advice: "Compare the ring keys of the nodes; if they are equal, someone sends forged datagrams.",
  },
  malformed: {
    means: "A genuine datagram has contents that this version cannot read.",
    advice: "Check that the versions of the agents are at most one apart.",
  },
  foreign: {
    means: "A datagram came from an address that the configuration does not have.",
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

/** What keeps a node from running a service (`unable` in JSON), or made it stop one. */
export const unable: Readonly<Record<Cause, Explanation>> = {
  "no-control": {
    means: "The control process of the agent is away, so nothing can be started.",
    advice: "It is started again by itself; if it stays away, read the agent's log.",
  },
  "no-gate": {
    means: "The node has no gate, the kernel rule that fences floating addresses.",
    advice: "Install nftables and let the agent run as root; `quorumbeat status` names the reason.",
  },
  "no-watchdog": {
    means: "The watchdog that fences the service is not armed on the node.",
    advice: "Check that the device exists and no other program has it; `status --all` names the reason.",
  },
  "no-interface": {
    means: "The interface for the floating address does not exist on the node.",
    advice:
      "Check the address and its prefix. Otherwise create the interface, or name it with `device` in the resource.",
  },
  "no-carrier": {
    means: "The interface for the floating address has no link.",
    advice: "Check the cable and the port of the switch.",
  },
  "address-in-use": {
    means: "Another machine answers at the floating address.",
    advice: "Find that machine with `arping` and remove the address there.",
  },
  "own-address": {
    means:
      "The node has the virtual IP as an address of its own, which the agent did not add and leaves alone.",
    advice: "Correct the address in cluster.toml, or remove it from the node's network configuration.",
  },
  isolated: {
    means:
      "The interface for the virtual IP has a link, but the node reaches nobody there. Another node does.",
    advice: "Check the VLAN of the node's switch port, and the uplink of that switch or hypervisor.",
  },
  "no-program": {
    means: "A program, agent or unit of the service is missing, or cannot be run.",
    advice: "Install it on the node, or correct its path in cluster.toml.",
  },
  "external-service": {
    means: "A service outside the cluster that a resource needs is unreachable from the node, or refuses it.",
    advice: "`quorumbeat status` names the service; check the route to it and the node's credentials.",
  },
  "cannot-write": {
    means: "The agent cannot write a file without which it starts no service.",
    advice: "Free some space or repair the disk; the agent tries again by itself.",
  },
  "right-ended": {
    means: "The right to start the service ended before the start began.",
    advice: "It is tried again by itself; if it happens often, the machine is too slow for the profile.",
  },
  disabled: {
    means: "The service would do damage as it is configured, so no node starts it.",
    advice: "`quorumbeat config check` names the cause; correct cluster.toml and apply it.",
  },
  "found-active": {
    means: "The service ran on a node whose agent had not started it, and is stopped there.",
    advice: "Make sure that nothing but Quorumbeat starts it, for example an enabled systemd unit.",
  },
}

/** Why the witness's vote is missing: faults on the way to it, and answers that do not count. */
export const witness: Readonly<
  Record<Words<WitnessFault> | Words<QuarantineReason> | "set-back" | "first-contact", Explanation>
> = {
  timeout: {
    means: "The witness did not answer in time.",
    advice: "Check the network and the proxy between this node and the witness.",
  },
  "connection-refused": {
    means: "Nothing listens at the address of the witness.",
    advice: "Start the witness, or correct `url` in cluster.toml.",
  },
  "connection-lost": {
    means: "The connection to the witness broke before the answer.",
    advice: "Check the firewall and the proxy between this node and the witness.",
  },
  unreachable: {
    means: "There is no route to the witness.",
    advice: "Check the node's default route and the firewall.",
  },
  "name-not-resolved": {
    means: "The name of the witness cannot be resolved.",
    advice: "Check the DNS servers of this node (`resolvectl query NAME`).",
  },
  tls: {
    means: "No encrypted connection to the witness came about.",
    advice: "Check that `url` in cluster.toml leads to the witness and not to another server.",
  },
  "certificate-expired": {
    means: "The certificate of the witness has expired.",
    advice: "Renew it, and check the clock of this node.",
  },
  "certificate-not-yet-valid": {
    means: "The certificate of the witness is not valid yet.",
    advice: "Check the clock of this node.",
  },
  "certificate-revoked": {
    means: "The certificate of the witness was revoked.",
    advice: "Give the witness a new certificate.",
  },
  "certificate-unknown-issuer": {
    means: "This node does not trust the authority that issued the certificate of the witness.",
    advice: "Name the authority's file with `--witness-ca`, or install it in the system.",
  },
  "certificate-wrong-name": {
    means: "The certificate of the witness is for another name.",
    advice: "Use a name in `url` that the certificate has.",
  },
  oversized: {
    means: "The answer was longer than any of a witness.",
    advice: "Check that `url` in cluster.toml leads to the witness and not to another server.",
  },
  "not-signed": {
    means: "The answer was not signed by a witness.",
    advice: "Look for a proxy that changes or replaces answers.",
  },
  "wrong-signature": {
    means: "The answer was signed with another key than the witness's in cluster.toml.",
    advice:
      "Compare `public_key` of `[witness]` with the key that the witness uses. If that was replaced, put the former " +
      "one back, and let the cluster change over first: `quorumbeat key rotate-witness`.",
  },
  "wrong-type": {
    means: "The answer was signed for another purpose.",
    advice: "Look for a proxy that changes or replaces answers.",
  },
  malformed: {
    means: "The witness's answer cannot be read by this version.",
    advice: "Upgrade the older of the two: deploy the witness first, then the agents.",
  },
  "other-cluster": {
    means: "The answer was meant for another cluster.",
    advice: "Look for a proxy that stores answers.",
  },
  "other-addressee": {
    means: "The answer was meant for another node.",
    advice: "Look for a proxy that stores answers.",
  },
  "other-echo": {
    means: "The answer belongs to an earlier question.",
    advice: "Look for a proxy that stores answers.",
  },
  garbage: {
    means: "The answer is not from a witness.",
    advice: "Check that `url` in cluster.toml leads to the witness, and look for a proxy in between.",
  },
  busy: {
    means: "Earlier questions to the witness still wait for their answers.",
    advice: "Check the network and the proxy between this node and the witness.",
  },
  "no-witness": {
    means: "The configuration has no witness.",
    advice: nothing,
  },
  "no-key": {
    means: "The node's private key cannot be read, so it cannot sign questions to the witness.",
    advice: "Restore the key file of this node with its mode 0600; the agent's log names the file.",
  },
  "first-contact": {
    means: "The node met a witness for the first time and cannot know what the other half was granted.",
    advice: "Start the other nodes; if they will not come, run `quorumbeat witness accept`.",
  },
  "no-pin": {
    means: "The node lost its record and no longer knows which witness the cluster trusts.",
    advice: "Wait for the other nodes; if they will not come, run `quorumbeat witness accept`.",
  },
  "other-object": {
    means: "Another witness answers than the one that the cluster knows.",
    advice: "When you are sure that the former one is gone, run `quorumbeat witness accept` at each site.",
  },
  "set-back": {
    means: "The witness has an older state of a lease than nodes have seen, as after a restored backup.",
    advice: "When you are sure that the former one is gone, run `quorumbeat witness accept` at each site.",
  },
}

/** The witness's own words, which follow `refused:`. A test compares them with the witness. */
export const refusals = {
  "unknown-cluster": {
    means: "The witness does not know this cluster.",
    advice: register,
  },
  "unknown-key": {
    means: "The witness does not know the key of this node.",
    advice: `If the node was removed from the cluster, stop its agent. Otherwise: ${register}`,
  },
  "signature-invalid": {
    means: "This node signs with another key than the one that is registered for it.",
    advice: `Compare \`public_key\` of the node with \`quorumbeat init\`. ${register}`,
  },
  "site-mismatch": {
    means: "The witness knows this node as one of another site.",
    advice: register,
  },
  "node-mismatch": {
    means: "The document names another node than the one that signed it.",
    advice: "Check that each node has a private key of its own.",
  },
  "wrong-cluster": {
    means: "The document was signed for another cluster.",
    advice: "Look for a proxy that changes the address of requests.",
  },
  "counter-not-rising": {
    means: "The witness has already taken a newer document of this node.",
    advice: reclaim,
  },
  "version-not-supported": {
    means: "The witness is older than this agent and does not understand it.",
    advice: "Deploy the new witness first, then upgrade the agents.",
  },
  "document-not-signed": {
    means: "The witness received a document without a signature.",
    advice: "Look for a proxy that changes requests.",
  },
  "algorithm-not-allowed": {
    means: "The document was signed in another way than with Ed25519.",
    advice: "Look for a proxy that changes requests.",
  },
  "type-not-allowed": {
    means: "The signed document is not a summary of a node.",
    advice: "Look for a proxy that changes requests.",
  },
  "document-malformed": {
    means: "The witness cannot read this node's document.",
    advice: "Deploy the new witness first, then upgrade the agents.",
  },
  "rate-limited": {
    means: "The cluster has sent more requests than the witness takes.",
    advice: "Wait a minute; if it stays, look for a second copy of a node or another user of the credential.",
  },
  "witness-key-not-set": {
    means: "The witness has no private key.",
    advice: "Set its secret WITNESS_KEY.",
  },
  "witness-key-invalid": {
    means: "The private key of the witness cannot be used.",
    advice: "Set its secret WITNESS_KEY to a key of `quorumbeat keygen --witness FILE`.",
  },
  unavailable: {
    means: "The witness is not available at the moment.",
    advice: "It is asked again by itself; if it stays, look at the status of its platform.",
  },
} as const satisfies Readonly<Record<string, Explanation>>

/** Why the witness did not grant a claim. Most are the normal outcome when two claim the same lease. */
export const claims: Readonly<Record<RefusalReason, Explanation>> = {
  "held-by-other": {
    means: "Others hold the lease: the other half of the site, or another site.",
    advice: "Repair the network between the nodes; the lease is free when its holder is gone.",
  },
  "not-waited": {
    means: "The lease of the former holder may still last.",
    advice: nothing,
  },
  "ring-sequence-not-greater": {
    means: "A newer membership has already asked for the lease.",
    advice: nothing,
  },
  "no-former-member": {
    means: "No node of this membership belonged to the one that holds the lease.",
    advice: nothing,
  },
  "epoch-too-low": {
    means: "The lease was granted at a higher number since.",
    advice: nothing,
  },
  "epoch-mismatch": {
    means: "The lease has another number than the claim.",
    advice: nothing,
  },
  "not-the-holder": {
    means: "The node wanted to renew or release a lease that it does not hold.",
    advice: nothing,
  },
  "lost-arbitration": {
    means: "Two asked for the lease at the same time, and the other one got it.",
    advice: nothing,
  },
  "unknown-lease": {
    means: "The witness's configuration does not have this site or ticket.",
    advice: register,
  },
  "memo-too-large": {
    means: "The plan for the services is too long to be kept at the witness.",
    advice: "Use fewer services, or shorter names.",
  },
  "counter-not-rising": {
    means: "A newer claim of this node was already decided.",
    advice: nothing,
  },
  "node-runs-elsewhere": {
    means: "This agent has met no peer since its start, while its site reports the node as a member.",
    advice:
      "If this machine is a copy, shut it down; if the other nodes are off, wait up to 45 s or run " +
      "`quorumbeat witness reclaim --yes`.",
  },
  "challenge-mismatch": {
    means: "The node trusts another witness than the one that answered.",
    advice: "See `quorumbeat explain other-object`.",
  },
  "configuration-older": {
    means: "The witness knows a newer configuration than the nodes.",
    advice: "Give the nodes that configuration with `quorumbeat config apply FILE --yes`.",
  },
  "configuration-newer": {
    means:
      "The nodes have a newer configuration than the witness, which gives them no vote. They register it once a " +
      "majority of every site runs with it.",
    advice: `Start the other nodes with the new file. If that is not possible: ${register}`,
  },
  "set-back": {
    means: "The witness has an older state than the node has seen.",
    advice: "See `quorumbeat explain witness-quarantined`.",
  },
  "not-entitled": {
    means: "The node may not claim this lease.",
    advice: register,
  },
}
