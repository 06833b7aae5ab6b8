# All nodes of the cluster, which has one site. The first one creates it. Each node is named like its host.
quorumbeat_nodes: "{{ groups['quorumbeat'] }}"

# The name of the package in a repository, or the path of a .deb or .rpm file on the node.
quorumbeat_package: quorumbeat

# The names of a new cluster and its site. The default is that of `quorumbeat init`.
quorumbeat_cluster: ""
quorumbeat_site: ""

# The address of this node for the other nodes, if it has several.
quorumbeat_link: ""

# From `quorumbeat witness invite`. It is a secret, so keep it in a vault. Empty: add no witness.
quorumbeat_invitation: ""

# Parts of cluster.toml, such as the services, for `quorumbeat config apply --ensure`.
quorumbeat_config: ""
