/**
 * The cluster.toml that `quorumbeat init` writes if there is none: one site with three nodes, for the
 * operator to edit.
 */

import { referenceComment, timingsTable } from "./text/cluster-text.ts"

/** `publicKey` is the key of the node being set up, so that node's entry needs no editing. */
export function exampleConfig(node: string, publicKey: string): string {
  return `# Quorumbeat cluster configuration, the same file on every node.
# \`quorumbeat config check FILE\` validates it.
${referenceComment}

cluster = "example"
version = 1                # increment it with each change
profile = "industrial"     # or energy and fast: faster, need SCHED_FIFO; or relaxed: for shared or wireless machines

${timingsTable}

[[site]]
name = "a"

# An odd number of nodes needs no witness. \`quorumbeat init\` prints the public key of the node that it runs on.
[[node]]
id = 1
name = "${node}"
site = "a"
links = ["10.0.0.1"]       # a second address on a second network protects the cluster from a network failure
public_key = "${publicKey}"

[[node]]
id = 2
name = "a2"
site = "a"
links = ["10.0.0.2"]
public_key = "replace with the public key of a2"

[[node]]
id = 3
name = "a3"
site = "a"
links = ["10.0.0.3"]
public_key = "replace with the public key of a3"

# A service runs on one node at a time. This one is a virtual IP.
# [[service]]
# name = "web"
#
# [[service.resource]]
# kind = "ip"
# name = "address"
# address = "10.0.0.50/24"

# For two sites, add a [[site]] with its nodes, \`wan = "ADDRESS"\` to every node, and the witness.
# [witness]
# url = "https://quorumbeat-witness.example.workers.dev"
# public_key = "printed by quorumbeat keygen --witness FILE"
`
}
