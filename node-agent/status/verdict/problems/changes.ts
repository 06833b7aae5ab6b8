/** Planned work, and configurations that differ. */
import { defaultPaths } from "../../../../protocol/default-paths.ts"
import { command, remedy } from "../../../../protocol/remedy.ts"
import { entry, type OfNode, type OfService, type OfSite, pages } from "./entry.ts"
import { plannedHere, theNode, theService, thisNode } from "./targets.ts"

export const changeProblems = {
  "node-standby": entry<OfNode>({
    means: "A node is in standby. This alone does not change the verdict.",
    severity: "warning",
    text: ({ node }) => `node ${node} is in standby`,
    fix: ({ node }) => command(`quorumbeat node online ${node}`),
    paging: pages("standby-forgotten", (data) => ({ ...theNode(data), isPlanned: true })),
  }),
  "site-maintenance": entry({
    means: "The site is in maintenance.",
    severity: "warning",
    text: () => "the site is in maintenance",
    fix: () => command("quorumbeat maintenance off"),
    paging: pages("maintenance-forgotten", plannedHere),
  }),
  "service-maintenance": entry<OfService>({
    means: "A service is in maintenance.",
    severity: "warning",
    text: ({ service }) => `service ${service} is in maintenance`,
    fix: ({ service }) => command(`quorumbeat maintenance off ${service}`),
    paging: pages("service-maintenance-forgotten", (data) => ({ ...theService(data), isPlanned: true })),
  }),
  "change-in-progress": entry<{ version: number; stops: readonly string[]; awaited: string | undefined }>({
    means: "A configuration change is in progress.",
    severity: "warning",
    text: ({ version, stops }) =>
      `the change to configuration version ${version} is in progress${stops.length === 0 ? "" : ` and stops ${stops.join(", ")}`}`,
    fix: ({ awaited }) => awaited && `It waits for ${awaited}.`,
    paging: pages("change-unfinished", plannedHere),
  }),
  "change-unfinished": entry<{
    version: number
    lastVersion: number
    down: readonly string[]
    otherSite: string | undefined
  }>({
    means: "A configuration change has steps left.",
    severity: "warning",
    text: ({ version, lastVersion, down }) =>
      `a configuration change is unfinished: version ${version} is active, and its last step is version ${lastVersion}${down.length === 0 ? "" : `; down meanwhile: ${down.join(", ")}`}`,
    fix: ({ otherSite }) =>
      remedy`The cluster continues as soon as it can. To try now and see what it waits for, run${otherSite && ` at site ${otherSite}`}: ${command("quorumbeat config resume")}`,
    paging: pages("change-unfinished", plannedHere),
  }),
  "file-differs": entry<OfNode & { differences: readonly string[]; isSelf: boolean }>({
    means: "An edit of cluster.toml has not been applied.",
    severity: "warning",
    joinedBy: "node",
    text: ({ node, differences }) =>
      `cluster.toml on ${node} differs from the cluster's configuration: ${differences.join("; ")}`,
    fix: ({ isSelf, node }) =>
      remedy`${isSelf ? "" : `On ${node}: `}${command(`quorumbeat config apply ${defaultPaths.config}`)}, or to discard the edit: ${command(`quorumbeat config fetch ${defaultPaths.config}`)}`,
    paging: pages("configuration-mismatch", (data) => ({ ...theNode(data), isPlanned: true })),
  }),
  "key-unaccepted": entry<{ file: string }>({
    means: "The rotation of the node's key is unfinished.",
    severity: "warning",
    text: (_, from) => `${from.node}'s key rotation is unfinished`,
    fix: ({ file }) => command(`quorumbeat key rotate-node ${file}`),
    paging: pages("change-unfinished", (data, status) => ({
      ...thisNode(data, status),
      ...plannedHere(data, status),
    })),
  }),
  "configurations-differ": entry({
    means: "The members run different configurations.",
    severity: "warning",
    text: () => "the nodes' configurations differ",
    fix: () =>
      "Copy cluster.toml from the other nodes to those marked DIFFERS in the status, and restart their agents.",
    paging: pages("configuration-mismatch", thisNode),
  }),
  "site-version-differs": entry<OfSite & { version: number; ownSite: string; ownVersion: number }>({
    means: "Another site has an older or newer configuration.",
    severity: "warning",
    text: ({ site, version, ownVersion }, from) =>
      `site ${site} has configuration version ${version}, and ${from.site} has version ${ownVersion}`,
    fix: ({ site, version, ownSite, ownVersion }) => {
      const [older, newer] = version < ownVersion ? [site, ownSite] : [ownSite, site]
      return remedy`Site ${older} gets a change of config apply automatically; to find what blocks it: ${command("quorumbeat doctor --only path-mtu")}. If the file was edited by hand, copy cluster.toml from site ${newer} to its nodes, and restart their agents.`
    },
    paging: pages("change-unfinished", plannedHere),
  }),
  "site-configuration-differs": entry<OfSite & { version: number }>({
    means: "Another site has a different configuration with the same version.",
    severity: "warning",
    text: ({ site, version }, from) =>
      `site ${site} has a different configuration than ${from.site}, with the same version ${version}`,
    fix: ({ version }) =>
      remedy`If each site has accepted a change of its own, give the right file version ${String(version + 1)}, and apply it at the site that has it: ${command("quorumbeat config apply FILE")}. If a file was edited by hand, copy the right one to the nodes of the other site, and restart their agents.`,
    paging: pages("sites-disagree", (_, { cluster }) => ({ subject: cluster })),
  }),
}
