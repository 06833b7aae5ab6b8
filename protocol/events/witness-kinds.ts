/** The kinds of events about the witness and its notifications. */
import { millis } from "../units.ts"
import { ends, happens, opens } from "./entry.ts"

const acceptWitness =
  "Make sure that the old witness is gone, and that each absent node is off or has the same configuration version. Then run `quorumbeat witness accept` at each site."

export const witnessKinds = {
  "witness-unreachable": opens("warning", "node", "cannot reach the witness", {
    advice: "On that node, run `quorumbeat status`, which gives the reason and the next step.",
    forMs: millis(10_000),
    explainedBy: ["node-down"],
  }),
  "witness-reachable": ends(["witness-unreachable"], "node", "reaches the witness again"),
  "witness-certificate-expiring": opens("warning", "node", "sees a witness certificate that expires soon", {
    advice:
      "Renew the certificate of the witness or of its TLS proxy. Once it has expired, nodes get no vote.",
    manual: "how-to/operate/witness.md#renew-the-certificate",
  }),
  "witness-certificate-renewed": ends(
    ["witness-certificate-expiring"],
    "node",
    "no longer sees a witness certificate that expires soon",
  ),
  "qdevice-lost": opens("warning", "node", "has no third vote: its corosync-qdevice is not connected", {
    advice: "On that node, run `systemctl restart corosync-qdevice`, then `quorumbeat status`.",
    explainedBy: ["node-down"],
  }),
  "qdevice-back": ends(["qdevice-lost"], "node", "has its corosync-qdevice again"),
  "witness-quarantined": opens(
    "critical",
    "witness",
    "is quarantined: it is not the one this cluster trusts",
    {
      advice: acceptWitness,
      despiteSilentSite: true,
    },
  ),
  "witness-restored": opens("critical", "witness", "was restored and gives no vote", {
    forMs: millis(120_000),
    advice: "Start all nodes. If one will not return, follow the advice of `quorumbeat status`.",
  }),
  "witness-confirmed": ends(["witness-restored"], "witness", "was confirmed after its restore"),
  "witness-accepted": ends(["witness-quarantined"], "witness", "was accepted by an operator"),
  "witness-known": ends(
    ["witness-quarantined"],
    "witness",
    "is no longer quarantined: the trusted witness answers",
  ),
  "witness-rolled-back": happens("critical", "lease", "was rolled back at the witness", {
    advice: acceptWitness,
    despiteSilentSite: true,
  }),
  "witness-document-refused": happens("critical", "node", "refused a configuration from the witness", {
    advice:
      "Compare `quorumbeat key status` on the nodes. If this one was left out of a rotation, copy ring.key to it and restart its agent. If no node has that version, replace the witness's key and credentials.",
  }),
  "witness-memo-refused": happens("critical", "node", "cannot open its site's memo at the witness", {
    advice:
      "Give the node the current ring key, or start the site's other nodes. If they are lost, `quorumbeat witness accept` on this node discards what they decided without it, which can lose acknowledged writes.",
  }),
  "witness-orders-outdated": happens("warning", "node", "cannot store its standing orders at the witness", {
    advice:
      "Upgrade the witness, because release 0.4.0 holds only about 200 orders. Until then, a node that was away may take over without the newest orders.",
  }),
  "witness-alarm-lost": happens("warning", "witness", "lost its Durable Object alarm and set it again", {
    advice: "No action is needed.",
  }),
  "quota-near": happens("warning", "witness", "has used most of the free plan's daily quota", {
    advice:
      "Use a paid plan, fewer clusters per account, or fewer scrapes. On a paid plan, set the Worker's variable `WORKERS_PLAN` to `paid`.",
  }),
  "quota-shedding": happens("warning", "witness", "drops this cluster's history and metrics to save quota", {
    advice: "Repair what is flapping or down, scrape less often, or use a paid plan.",
    manual: "explanation/quota.md#budgets",
  }),
  "quota-reserve": happens("critical", "witness", "has only the quota for votes left: nodes page directly", {
    advice: "Switch to a paid plan, or watch clusters whose nodes have no alert rules until 00:00 UTC.",
    manual: "explanation/quota.md#budgets",
  }),
  "witness-alerts-failed": happens("critical", "witness", "could not store events or alerts", {
    advice: "Check the witness's log and storage. Run `quorumbeat status`, because a page may be missing.",
    manual: "explanation/quota.md#budgets",
  }),
  "incidents-overflow": happens("warning", "witness", "has more incidents than it can keep", {
    advice: "Fix or silence recurring incidents.",
  }),
  "receiver-failing": opens("critical", "receiver", "does not accept notifications", {
    advice:
      "Check the receiver's URL and secret, then run `quorumbeat alerts test NAME --credential-file FILE`.",
  }),
  "receiver-works": ends(["receiver-failing"], "receiver", "accepts notifications again"),
  "receiver-replaced": ends(["receiver-failing"], "receiver", "was removed or has new settings"),
  "heartbeat-failing": opens("warning", "witness", "does not reach its monitor", {
    advice: "Check `url` and `method` in `[heartbeat]`. Until a ping arrives, the monitor may not be armed.",
  }),
  "heartbeat-works": ends(["heartbeat-failing"], "witness", "reaches its monitor again, or has a new one"),
  "delivery-failed": happens("warning", "receiver", "missed a notification", {
    advice: "Send it again with `quorumbeat alerts replay --receiver NAME --credential-file FILE`.",
  }),
}
