/** The rules of protocol/SPEC.md that messages cite by their id, such as [LC1]. */

export const rules: Readonly<Record<string, string>> = {
  C4: "Every name that the file refers to must exist, and the nodes of a service must be at the sites of its ticket.",
  C8: '`proof = "self-lease"` requires `self_lease_margin_ms`, and no other proof accepts that key.',
  C11: "In `[links]`, the critical jitter threshold must not be below the ordinary one.",
  C14: "The `restart_limit` of a resource must be below the `migration_threshold` of its service.",
  C16: "The first resource of a service with `replicas = true` must be one that replicates, and only such a service has the keys for replication.",
  C17: "PostgreSQL settings that lose writes, prevent a failover or are managed by the agent are rejected.",
  C18: "`after` names other services, each once and without a cycle.",
  C19: "A clone has only command, ocf and systemd resources. A service shares a node with each service in its `only_with`.",
  C20: "A danger that an earlier release accepted is a warning in an existing file, and is rejected in a change or a first file.",
  C22: "A virtual IP must not be a node's own address, or the network or broadcast address of one of its networks.",
  C23: "A resource with `sites` or `nodes` is absent on all other nodes, and each node of a service needs at least one resource.",
  C24: "The port of a `port` resource and a `health_port` must have no other use on the node.",
  LC1: "A change is a whole configuration with the next version. It adds or removes at most one node or site, and changes the votes and links of at most one site.",
  LC2: "Most settings may change while agents run. The names of the cluster, its nodes and its sites, and the site of a node, may not.",
  LC3: "A change must not let one set of nodes have a majority under the old configuration and a separate set under the new one.",
  LC8: "Services may be added, removed and changed while the cluster runs. One that is removed or changed must first be known to have stopped.",
  LC9: "Links may be added, removed and given new addresses, as long as the nodes keep a working path.",
  LC13: "The addresses between sites may change only if the witness has a vote on each ticket.",
  LC14: "A running cluster may add a witness, and may remove it once no site depends on its vote.",
  LC18: "The set of sites that may hold a ticket changes in two steps, and the ticket's services stop in between.",
  LC20: "The witness key may change only while the witness URLs stay the same.",
  LC26: "A change needs the witness. Only a cluster of one site with all its nodes up can remove or replace a witness that does not answer.",
  PT1: "A pointer, such as a DNS record, comes after all other resources of its service, has no stop action and is not in a clone.",
  Q1: "Nodes wait slightly longer than a lease lasts, because their clocks may run at different rates.",
  T1: "The ring lease must outlast a heartbeat, two passes of the token, all retransmissions and the lateness of one node.",
  T8: "`voice_ttl_ms` must be at least three times `summary_interval_ms`.",
  T17: "`pass_ms` must allow a third of a millisecond for each node of the largest site.",
  T18: "The ring lease must be long enough for the ring to run over each spare link alone.",
  T19: "The ring lease must be long enough to be renewed before the gate closes, which it does slightly early.",
  T21: "The ring lease must last until the next membership has formed after the death of a node, which takes longer at a large site.",
  V6: "The votes must not let two separate sets of nodes have quorum, unless the witness chooses between them.",
  V7: "A `tie_breaker` is a node of a site with an even number of votes, in a cluster without a witness.",
  WD1: "The watchdog is opened only once no service that depends on it may still be running from before.",
}

const chapters: Readonly<Record<string, string>> = {
  I: "what is guaranteed",
  P: "when services recover",
  Q: "time and clocks",
  T: "consistent timings",
  C: "valid configurations",
  LC: "live configuration changes",
  V: "votes",
  F: "frames",
  K: "sessions and keys",
  KR: "ring key rotation",
  N: "protocol versions",
  LN: "links",
  SL: "spare links",
  CO: "nodes that are cut off",
  L: "the ring lease",
  R: "the ring and its membership",
  VL: "the quorum lease",
  M: "tickets",
  W: "the witness",
  FQ: "forced quorum",
  CP: "copies of a machine",
  QD: "the quorum device for Corosync",
  S: "services and fencing",
  PT: "pointers",
  CK: "health checks",
  RS: "services with replicas",
  PG: "PostgreSQL",
  RD: "Redis",
  DR: "DRBD",
  MD: "mirrored directories",
  CT: "Compose stacks",
  MR: "minor resources",
  SU: "systemd units",
  G: "the gate and virtual IPs",
  GN: "a saved copy of the gate",
  GB: "ways around the gate",
  DN: "DNS names",
  WD: "the watchdog",
  H: "the agent's processes",
  D: "a node's stored state",
  A: "alerts",
  O: "operator commands",
  OR: "standing orders",
}

/** Accepts `LC1`, `[LC1]` and `LC8.3`. Lower case only for the rules above, because `a1` may be a node. */
export function ruleExplanation(word: string): string | undefined {
  const [, letters = "", number] = /^[[(]?([A-Za-z]{1,2})(\d+)(?:\.\d+)*[\])]?$/.exec(word) ?? []
  const id = `${letters.toUpperCase()}${number}`
  const source = "protocol/SPEC.md in the source"
  if (rules[id] !== undefined) return `${id} (rule)\n${rules[id]}\nThe full rule is in ${source}.`
  const subject = chapters[letters]
  return (
    subject && `${id} (rule)\nRules that begin with ${letters} are about ${subject}.\nThey are in ${source}.`
  )
}
