/** What the faults and refusals of the witness mean, and what to do about them. */

import { defaultPaths } from "../../../../protocol/default-paths.ts"
import type { RefusalReason } from "../../../../protocol/witness/lease.ts"
import type { QuarantineReason } from "../../../core/quorum/pin.ts"
import type { WitnessFault } from "../../report/witness-faults.ts"
import { pathAdvice } from "./path-advice.ts"
import { type Explanation, nothing, type Words } from "./reasons.ts"

const ifAbsent =
  "First make sure that each absent node is off or has the same configuration version, or services may run twice."

const register = `Run \`quorumbeat witness register\` with the cluster.toml that the nodes use. ${ifAbsent}`

const accept = `Start the other nodes; if they will not come back, run \`quorumbeat witness accept\`. ${ifAbsent}`

const acceptNew = `When the old witness is gone, run \`quorumbeat witness accept\` at each site. ${ifAbsent}`

const reclaim =
  "If this machine was restored from a backup, follow docs/how-to/recover/node.md. Otherwise make sure that " +
  "no other copy of it runs, then run `quorumbeat witness reclaim --yes` here."

/** Why the witness's vote is missing: connection faults and invalid answers. */
export const witness: Readonly<
  Record<
    | Words<WitnessFault>
    | Words<QuarantineReason>
    | "restored"
    | "implausible"
    | "set-back"
    | "first-contact"
    | "http-status"
    | "network-error",
    Explanation
  >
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
    means: "There is no route to the witness, or its machine does not answer on the local network.",
    advice: "Check that the witness's machine is on, then the node's default route and the firewall.",
  },
  "name-not-resolved": {
    means: "The name of the witness cannot be resolved.",
    advice: "Check the DNS servers of this node (`resolvectl query NAME`).",
  },
  tls: {
    means: "The TLS handshake with the witness failed.",
    advice: "Check that `url` in cluster.toml points to the witness and not to another server.",
  },
  "certificate-expired": {
    means: "The certificate of the witness has expired.",
    advice: "Renew it, and check the clock of this node.",
  },
  "certificate-not-yet-valid": {
    means: "The certificate of the witness is not valid yet.",
    advice: "Check the clock of this node.",
  },
  "certificate-other-witness": {
    means:
      "Another witness answers at this address: its certificate is not signed by the `public_key` in cluster.toml.",
    advice:
      "Check `url`. If the witness was set up again, restore its backup, or run `quorumbeat witness add INVITATION --replace`.",
  },
  "certificate-revoked": {
    means: "The certificate of the witness was revoked.",
    advice: "Install a new certificate on the witness.",
  },
  "certificate-unknown-issuer": {
    means: "This node does not trust the CA that issued the witness's certificate.",
    advice: `Copy the CA certificate to ${defaultPaths.witnessAuthority} on this node, or to the file that the agent's \`--witness-ca\` names. No restart is needed.`,
  },
  "certificate-wrong-name": {
    means: "The certificate of the witness is for a different host name.",
    advice: "Use a host name in `url` that the certificate covers.",
  },
  ...pathAdvice,
  "http-status": {
    means: "A proxy or another server answered instead of the witness, with the HTTP status in the reason.",
    advice:
      "For 5xx, check that the witness runs behind its proxy; otherwise check `url` in cluster.toml, and that " +
      "no login, redirect or rate limit covers /v1/.",
  },
  "network-error": {
    means: "The connection to the witness failed with the system error in the reason.",
    advice: "Check the firewall and the network between this node and the witness.",
  },
  oversized: {
    means: "The answer was too long to come from a witness.",
    advice: "Check that `url` in cluster.toml points to the witness and not to another server.",
  },
  "not-signed": {
    means: "The answer was not signed by a witness.",
    advice: "Look for a proxy that changes or replaces answers.",
  },
  "wrong-signature": {
    means: "The answer was signed with a key other than the witness key in cluster.toml.",
    advice:
      "Compare `public_key` of `[witness]` with the key that the witness uses. If it was replaced, put the old " +
      "one back and switch the cluster to the new key first: `quorumbeat key rotate-witness`.",
  },
  "wrong-type": {
    means: "The answer was signed for another purpose.",
    advice: "Look for a proxy that changes or replaces answers.",
  },
  malformed: {
    means: "This version cannot read the witness's answer.",
    advice: "Upgrade the older of the two: deploy the witness first, then the agents.",
  },
  implausible: {
    means: "The witness's answer has values that no correct witness sends, so the node ignores it.",
    advice: "Check who controls the witness. If this lasts, delete the cluster there and register it again.",
  },
  "other-cluster": {
    means: "The answer was meant for another cluster.",
    advice: "Look for a caching proxy.",
  },
  "other-addressee": {
    means: "The answer was meant for another node.",
    advice: "Look for a caching proxy.",
  },
  "other-echo": {
    means: "The answer belongs to an earlier request.",
    advice: "Look for a caching proxy.",
  },
  garbage: {
    means: "The answer is not from a witness.",
    advice: "Check that `url` in cluster.toml points to the witness, and look for a proxy in between.",
  },
  busy: {
    means: "Earlier requests to the witness are still pending.",
    advice: "Check the network and the proxy between this node and the witness.",
  },
  "no-witness": {
    means: "The configuration has no witness.",
    advice: nothing,
  },
  "no-key": {
    means: "The node's private key cannot be read, so it cannot sign requests to the witness.",
    advice: "Restore this node's key file with mode 0600; the agent's log names the file.",
  },
  "first-contact": {
    means:
      "The node has contacted a witness for the first time and cannot know what the other half was granted.",
    advice: accept,
  },
  restored: {
    means: "The witness's data was restored or copied, so it may have forgotten votes and configurations.",
    advice: `It votes again one lease time after the restore, once all nodes are up. ${accept}`,
  },
  "no-pin": {
    means: "The node lost its record and no longer knows which witness the cluster trusts.",
    advice: `The node learns that as soon as it joins the others of its site. Only if none of them has its state.json any more, run \`quorumbeat witness accept\`. ${ifAbsent}`,
  },
  "other-object": {
    means: "The witness that answers is not the one that the cluster knows.",
    advice: acceptNew,
  },
  "set-back": {
    means:
      "The witness has older lease state than the nodes have seen, for example after a restore from backup.",
    advice: acceptNew,
  },
}

/** The witness's error codes, which follow `refused:`. A test checks them against the witness. */
export const refusals = {
  "unknown-cluster": {
    means: "The witness does not know this cluster.",
    advice: register,
  },
  "unknown-key": {
    means: "The witness does not know the key of this node. Usually the node was removed.",
    advice: `Check that the status of the other nodes still lists this one. Only then: ${register}`,
  },
  "signature-invalid": {
    means: "This node signs with a key other than the one registered for it.",
    advice: `If the node has an outdated node.key, restore the current one. Only if you have edited its \`public_key\`: ${register}`,
  },
  "site-mismatch": {
    means: "The witness has this node registered in a different site.",
    advice: register,
  },
  "node-mismatch": {
    means: "The document names a node other than the one that signed it.",
    advice: "Check that each node has its own private key.",
  },
  "wrong-cluster": {
    means: "The document was signed for another cluster.",
    advice: "Look for a proxy that changes request URLs.",
  },
  "counter-not-rising": {
    means: "The witness has already accepted a newer document from this node.",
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
    means: "The document was signed with an algorithm other than Ed25519.",
    advice: "Look for a proxy that changes requests.",
  },
  "type-not-allowed": {
    means: "The signed document is not a node summary.",
    advice: "Look for a proxy that changes requests.",
  },
  "document-malformed": {
    means: "The witness cannot read this node's document.",
    advice: "Deploy the new witness first, then upgrade the agents.",
  },
  "rate-limited": {
    means: "The cluster has sent more requests than the witness allows.",
    advice:
      "Wait a minute; if it persists, look for a second copy of a node or another user of the credential.",
  },
  "witness-key-not-set": {
    means: "The witness has no private key.",
    advice: "Set its secret WITNESS_KEY.",
  },
  "witness-key-invalid": {
    means: "The private key of the witness cannot be used.",
    advice: "Set its secret WITNESS_KEY to a key generated by `quorumbeat keygen --witness FILE`.",
  },
  unavailable: {
    means: "The witness is temporarily unavailable.",
    advice:
      "The agent retries automatically; if it persists, check the status of Cloudflare, or the log and the free disk space of your own witness.",
  },
} as const satisfies Readonly<Record<string, Explanation>>

/** Why the witness did not grant a claim. Most are the normal outcome of contention for a lease. */
export const claims: Readonly<Record<RefusalReason, Explanation>> = {
  "held-by-other": {
    means: "The lease is held by the other half of the site, or by another site.",
    advice: "Repair the network between the nodes; the lease becomes free when its holder is gone.",
  },
  "not-waited": {
    means: "The previous holder's lease may not have expired yet.",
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
    means: "The lease has since been granted at a higher epoch.",
    advice: nothing,
  },
  "epoch-mismatch": {
    means: "The epoch in the claim differs from the epoch of the lease.",
    advice: nothing,
  },
  "not-the-holder": {
    means: "The node tried to renew or release a lease that it does not hold.",
    advice: nothing,
  },
  "lost-arbitration": {
    means: "Two claims for the lease arrived at the same time, and the other one won.",
    advice: nothing,
  },
  "unknown-lease": {
    means: "The witness's configuration does not have this site or ticket.",
    advice: register,
  },
  "memo-too-large": {
    means: "The plan for the services is too large to be stored at the witness.",
    advice: "Use fewer services, or shorter names.",
  },
  "counter-not-rising": {
    means: "A newer claim from this node has already been decided.",
    advice: nothing,
  },
  "node-runs-elsewhere": {
    means: "This agent has not reached any peer since it started, but its site reports the node as a member.",
    advice:
      "If this machine is a copy, shut it down; if it was restored from a backup, follow docs/how-to/recover/node.md; if the other nodes are off, wait up to 45 s or run " +
      "`quorumbeat witness reclaim --yes`.",
  },
  "challenge-mismatch": {
    means: "The node trusts a witness other than the one that answered.",
    advice: "See `quorumbeat explain other-object`.",
  },
  "configuration-older": {
    means: "The witness has a newer configuration than the nodes.",
    advice:
      "Apply that configuration to the nodes with `quorumbeat config apply FILE --yes`. A node that was left out of a key rotation needs the new ring.key and a restart instead.",
  },
  "configuration-newer": {
    means:
      "The nodes have a newer configuration than the witness, which gives them no vote. They register it once a " +
      "majority of every site runs with it.",
    advice: `Start the other nodes with the new file. If that is not possible: ${register}`,
  },
  "set-back": {
    means: "The witness has older state than the node has seen, or was restored.",
    advice: "See `quorumbeat explain witness-quarantined` and `quorumbeat explain restored`.",
  },
  "not-entitled": {
    means: "The node may not claim this lease.",
    advice: register,
  },
}
