/** `quorumbeat config`: checks a configuration, and applies it to the running cluster. */

import type { ClusterConfig, ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import { withPointers } from "../../../protocol/configuration/kind.ts"
import { hasScopes, viewOf } from "../../../protocol/configuration/scope.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { siteId } from "../../../protocol/units.ts"
import { readSecrets } from "../../host/control/fence/agent.ts"
import { fenceProblemsHere } from "../../host/control/fence/installed.ts"
import { checkService } from "../../host/control/preflight/check.ts"
import { tooLongToApply } from "../../host/files/configuration-document.ts"
import { replaceFileNow } from "../../host/files/replace.ts"
import { agentOption, fetchConfigurationText } from "../agent-client.ts"
import { CommandFailure, exitStatus, print } from "../command.ts"
import { action } from "../command-line/description.ts"
import { noteChange } from "../command-line/outcome.ts"
import { command } from "../command-line/parse.ts"
import { hasText, readInput } from "../input.ts"
import { applyConfiguration, resumeChange } from "./apply.ts"
import { proofSheet } from "./proof-sheet.ts"
import { siteLossLines } from "./site-loss.ts"
import { spareLines } from "./spare-lines.ts"
import { findSelf, readConfiguration } from "./this-node.ts"
import { warningsOf } from "./warnings.ts"

export const config = command("config", {
  summary: "check a configuration, or apply it to the running cluster",
  exitStatus:
    "0 success; 1 refused or failed, with the reason; 2 usage error or invalid FILE; 3 agent unreachable.",
  ignoresOtherOptions: true,
  actions: {
    check: action({
      summary: "check a configuration",
      about: `Reads the configuration and prints a summary with its checksum, which must be the same on every node. The proof
sheet below shows every inequality with its numbers, the longest outage of each service after each kind of fault, and
what the witness costs. Lines that begin with "warning:" point out settings that are valid but probably unintended. If the file has
errors, the command prints them all, with line and key.`,
      words: ["FILE"],
      options: {
        resources: {
          about:
            "also check whether this machine can run each resource and fence agent: programs, OCF agents " +
            "with their parameters and limits, systemd units",
        },
        node: {
          value: "NAME",
          about:
            "with --resources: check the resources of this node (default: the node with this host's name)",
        },
      },
      exitStatus:
        "0 valid, possibly with warnings; 1 with --resources, something is missing on this machine; 2 invalid.",
      run({ words: [file], values }) {
        const configuration = readConfiguration(file)
        print(describe(configuration))
        print(proofSheet(configuration))
        const tooLong = tooLongToApply(readInput(file))
        for (const warning of [...warningsOf(configuration), ...(tooLong === undefined ? [] : [tooLong])])
          print(`warning: ${warning}`)
        return values.resources ? checkResources(resourcesHere(configuration, values.node)) : exitStatus.done
      },
    }),
    apply: action({
      summary: "change the configuration of the running cluster",
      changes: true,
      about: `Changes the configuration of the running cluster to FILE. Checks the file, also on every node that it affects, and shows the
difference and its effect on failover. With --yes it also submits the change to the ring of this node's site, and waits until it is active. FILE must have the next version number.
A change that cannot be made in one step uses several versions. If the command is interrupted, the cluster completes or
abandons the change, and restarts the services. You can repeat the command at any time.`,
      words: ["FILE"],
      options: {
        yes: { about: "apply the change" },
        destroyed: {
          value: "SITE",
          multiple: true,
          about:
            "confirm that no machine of this site is still running, and that none will start again with " +
            "its current state. The cluster continues without waiting for the site. Can be repeated",
        },
        ...agentOption,
      },
      exitStatus:
        "0 active, or without --yes: can be applied; 1 refused, with the reason; 2 invalid; 3 agent unreachable.",
      run: ({ words: [file], values: { yes, destroyed, "runtime-dir": directory } }) =>
        applyConfiguration(file, directory, { yes, destroyed: destroyed.map(siteId) }),
    }),
    resume: action({
      summary: "apply the remaining steps of an unfinished change, or show what they wait for",
      changes: true,
      options: agentOption,
      run: ({ values }) => resumeChange(values["runtime-dir"]),
    }),
    fetch: action({
      summary: "write the configuration of the running cluster to a file",
      changes: true,
      about: `Writes the configuration of the running cluster to FILE, with its comments. Use it to get a copy to edit, or to discard an
edit of cluster.toml that the cluster has not accepted.`,
      words: ["FILE"],
      options: agentOption,
      exitStatus: "0 written; 1 not written; 2 usage error; 3 agent unreachable.",
      run: ({ words: [file], values }) => fetchTo(file, values["runtime-dir"]),
    }),
  },
})

async function fetchTo(file: string, runtimeDirectory: string): Promise<number> {
  const text = await fetchConfigurationText(runtimeDirectory)
  try {
    noteChange(!hasText(file, text))
    replaceFileNow(file, text, { mode: 0o644, survives: "replacement" })
  } catch (cause) {
    throw new CommandFailure(exitStatus.failed, `${file}: ${reasonOf(cause)}`)
  }
  print(`wrote the configuration of the running cluster to ${file}`)
  return exitStatus.done
}

/** Leaves out the resources of other nodes. Any machine can check a file without `sites` and `nodes`. */
function resourcesHere(configuration: ClusterConfig, node: string | undefined): ClusterConfig {
  const { services, clones = [] } = configuration
  if (node === undefined && ![...services, ...clones].some(hasScopes)) return configuration
  return { ...configuration, ...viewOf(configuration, findSelf(configuration, node).id) }
}

/** Prints each problem on its own line, or that there is none. */
async function checkResources(config: ClusterConfig): Promise<number> {
  const { services, clones = [], fences = [] } = config
  let status: number = exitStatus.done
  let hasWarnings = false
  for (const device of fences) {
    readSecrets(device, (warning) => print(`warning: fence device ${device.name}: ${warning}`))
    const problems = await fenceProblemsHere(device)
    for (const problem of problems) print(`fence device ${device.name}: ${problem}`)
    if (problems.length > 0) status = exitStatus.failed
  }
  for (const service of [...services, ...clones])
    for (const { level, subject, text } of await checkService(config, service)) {
      print(`${level === "problem" ? "" : `${level}: `}${subject}: ${text}`)
      if (level === "problem") status = exitStatus.failed
      if (level === "warning") hasWarnings = true
    }
  if (status === exitStatus.done)
    print(`this machine can run every resource${hasWarnings ? ", unless a warning above applies" : ""}`)
  return status
}

function labelOf({ name, sites, nodes }: ResourceConfig): string {
  if (sites !== undefined) return `${name} (at ${sites.join(" ")})`
  return nodes === undefined ? name : `${name} (on ${nodes.join(" ")})`
}

function describe(configuration: ClusterConfig): string {
  const { timings } = configuration
  const sites = configuration.sites.map((site) => {
    const nodes = configuration.nodes.filter((node) => node.site === site.name)
    const names = nodes.map((node) => (node.votes === 1 ? node.name : `${node.name} (${node.votes} votes)`))
    return `site ${site.name}: ${names.join(", ")}`
  })
  const services = configuration.services.map((service) => {
    const resources = withPointers(service).map(labelOf).join(", ")
    return `service ${service.name}: ${service.mode}, ticket ${service.ticket}, proof ${service.proof.kind}: ${resources}`
  })
  const clones = (configuration.clones ?? []).map(({ name, resources }) => {
    return `clone ${name}: ${resources.map(labelOf).join(", ")}`
  })
  return [
    `cluster ${configuration.name}, version ${configuration.version}`,
    `profile ${configuration.profile}: heartbeat ${timings.heartbeat} ms, lease ${timings.lease} ms`,
    ...sites,
    ...configuration.sites.flatMap(({ name }) => spareLines(configuration, name)),
    configuration.witness === undefined ? "no witness" : `witness ${configuration.witness.url}`,
    ...services,
    ...siteLossLines(configuration),
    ...clones,
    `checksum ${configuration.checksum}`,
  ].join("\n")
}
