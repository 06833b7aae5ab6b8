/** The options of `quorumbeat service add`. */

import { engineNames } from "../../../resources/compose/description.ts"
import { imageSizes } from "../../../resources/directory/description.ts"
import { agentOption } from "../../agent-client.ts"
import type { Options, Values } from "../../command-line/description.ts"
import { confirmation } from "../action.ts"

export const options = {
  ip: {
    value: "ADDRESS",
    multiple: true,
    about:
      "virtual IP with its prefix length. For different subnets, a list with an address for each site or " +
      "node, for example north=10.1.0.50/24,south=10.2.0.50/24. Can be repeated",
  },
  device: { value: "NAME", about: "interface for the address (default: the one whose network contains it)" },
  unit: {
    value: "UNIT",
    multiple: true,
    about: "systemd unit, started after the addresses. Can be repeated",
  },
  compose: {
    value: "FILE",
    about: "Compose file, which is on both nodes. Its containers run on one, and their volumes are mirrored",
  },
  engine: {
    value: engineNames,
    about: "with --compose: the container engine, if both are installed and neither has the stack",
  },
  data: {
    value: "DIR",
    multiple: true,
    about: "directory that is mirrored between two nodes, so that it follows the service. Can be repeated",
  },
  "data-from": {
    value: "NODE",
    about: "with a mirror: the node whose files count, if both have some. Asked on a terminal",
  },
  "size-mb": {
    value: "MB",
    range: [imageSizes.min, imageSizes.max],
    about: "with a mirror: the size of its image (default: twice the data, and at least 1024)",
  },
  nodes: { value: "NODE,NODE", about: "with a mirror: its two nodes, if the cluster has more" },
  "shared-data": {
    value: ["yes", "no"],
    about:
      "whether the unit writes to anything that another node also uses, such as a shared disk, NFS or a " +
      "remote database. Mirrored directories do not count. Asked on a terminal",
  },
  "every-node": {
    about: "run the units on every node, and give the address to one on which they run, as with keepalived",
  },
  "accept-local-data": {
    about:
      "accept that the data which the units keep on a node stays there in a failover. Also for an existing service. Asked on a terminal",
  },
  postgresql: { value: "DIR", about: "data directory of PostgreSQL, which gets a replica on each node" },
  create: { about: "with --postgresql: create an empty database if no node has one in DIR" },
  force: {
    about:
      "add the service although a node cannot run it, another machine has its address, or its unit is a database",
  },
  ...confirmation,
  ...agentOption,
} as const satisfies Options

export type AddOptions = Values<typeof options>
