/** `quorumbeat config`: checks a configuration, and makes it that of the running cluster. */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { siteId } from "../../../protocol/units.ts"
import { readSecrets } from "../../host/control/fence/agent.ts"
import { fenceProblemsHere } from "../../host/control/fence/installed.ts"
import { tooLongToApply } from "../../host/files/configuration-document.ts"
import { replaceFileNow } from "../../host/files/replace.ts"
import { driverOf } from "../../resources/drivers.ts"
import { fetchConfigurationText } from "../agent-client.ts"
import {
  type Command,
  CommandFailure,
  exitStatus,
  type Options,
  parseOptions,
  print,
  usageFailure,
} from "../command.ts"
import { optionTable } from "../help.ts"
import { readInput } from "../input.ts"
import { defaultPaths } from "../paths.ts"
import { applyConfiguration, resumeChange } from "./apply.ts"
import { proofSheet } from "./proof-sheet.ts"
import { siteLossLines } from "./site-loss.ts"
import { spareLines } from "./spare-lines.ts"
import { readConfiguration } from "./this-node.ts"
import { warningsOf } from "./warnings.ts"

const options = {
  yes: { type: "boolean", default: false, about: "apply: make the change" },
  destroyed: {
    type: "string",
    multiple: true,
    value: "SITE",
    about:
      "apply: you have made sure that no machine of this site runs any more, and that none will start again with " +
      "its present state. The cluster goes on without waiting for the site. Can be repeated",
  },
  "runtime-dir": {
    type: "string",
    value: "DIR",
    default: defaultPaths.runtime,
    about: "apply, resume, fetch: runtime directory of the agent",
  },
  resources: {
    type: "boolean",
    default: false,
    about:
      "check: also check whether this machine can run each resource and fence agent: programs, OCF agents " +
      "with their parameters and limits, systemd units. Exit status 1 if it cannot",
  },
} as const satisfies Options

const help = `Usage: quorumbeat config check FILE [--resources]
       quorumbeat config apply FILE [--destroyed SITE]... [--yes]
       quorumbeat config resume
       quorumbeat config fetch FILE

check reads the configuration and prints what it means, with its checksum, which must be the same on every node. The proof
sheet below shows every inequality with its numbers, the longest time without each service after each kind of fault, and
what the witness costs. Lines that begin with "warning:" name what is allowed but probably not intended. If the file has errors,
check prints them all, with line and key.
Exit status: 0 usable, also with warnings; 2 not usable.

apply changes the configuration of the running cluster to FILE. It checks the file and shows the difference. With --yes it
also orders the change through the ring of this node's site, and waits until the change is active. FILE has the next
version. What cannot change at once is changed in several versions. If the command is interrupted, the cluster finishes the
change or gives it up, and starts the services again. You can repeat the command at any time.
Exit status: 0 active, or without --yes: can be applied; 1 refused, with the reason; 2 not usable; 3 no agent answers.

resume makes the steps that are left of a change in several versions, or says what they wait for. Exit status: as of apply.

fetch writes the configuration of the running cluster to FILE, with its comments. Use it to get a copy to edit, or to drop a
change of cluster.toml that the cluster has not accepted.
Exit status: 0 written; 1 not written; 3 no agent answers.

${optionTable(options)}`

export const config: Command = {
  summary: "check a configuration, or change that of the running cluster",
  help,
  options,
  actions: {
    check: "check a configuration",
    apply: "change the configuration of the running cluster",
    resume: "make the steps that are left of an unfinished change",
    fetch: "write the configuration of the running cluster to a file",
  },
  async run(parameters) {
    const { positionals, values } = parseOptions(parameters, options, {
      words: ["check, apply, resume or fetch"],
      max: 2,
    })
    const [action, file] = positionals
    if (action === "resume") {
      if (file !== undefined) throw usageFailure(`unexpected \`${file}\`; see --help`)
      return await resumeChange(values["runtime-dir"])
    }
    if (file === undefined) throw usageFailure("FILE is missing; see --help")
    if (action === "apply")
      return await applyConfiguration(file, values["runtime-dir"], {
        yes: values.yes,
        destroyed: (values.destroyed ?? []).map(siteId),
      })
    if (action === "fetch") return await fetchTo(file, values["runtime-dir"])
    if (action !== "check") throw usageFailure(`config ${action}: expected check, apply, resume or fetch`)
    const configuration = readConfiguration(file)
    print(describe(configuration))
    print(proofSheet(configuration))
    const tooLong = tooLongToApply(readInput(file))
    for (const warning of [...warningsOf(configuration), ...(tooLong === undefined ? [] : [tooLong])])
      print(`warning: ${warning}`)
    return values.resources ? checkResources(configuration) : exitStatus.done
  },
}

async function fetchTo(file: string, runtimeDirectory: string): Promise<number> {
  const text = await fetchConfigurationText(runtimeDirectory)
  try {
    replaceFileNow(file, text, { mode: 0o644, survives: "replacement" })
  } catch (cause) {
    throw new CommandFailure(exitStatus.failed, `${file}: ${reasonOf(cause)}`)
  }
  print(`${file} has the configuration of the running cluster`)
  return exitStatus.done
}

/** Prints each problem on its own line, or that there is none. */
async function checkResources({ services, clones = [], fences = [] }: ClusterConfig): Promise<number> {
  let status: number = exitStatus.done
  let hasWarnings = false
  for (const device of fences) {
    readSecrets(device, (warning) => print(`warning: fence device ${device.name}: ${warning}`))
    const problems = await fenceProblemsHere(device)
    for (const problem of problems) print(`fence device ${device.name}: ${problem}`)
    if (problems.length > 0) status = exitStatus.failed
  }
  for (const service of [...services, ...clones]) {
    for (const resource of service.resources) {
      const { problems, warnings } = await driverOf(resource).checkMachine(resource, service)
      const where = `service ${service.name}, resource ${resource.name}`
      for (const problem of problems) print(`${where}: ${problem}`)
      for (const warning of warnings) print(`warning: ${where}: ${warning}`)
      if (problems.length > 0) status = exitStatus.failed
      if (warnings.length > 0) hasWarnings = true
    }
  }
  if (status === exitStatus.done)
    print(`this machine can run every resource${hasWarnings ? ", unless a warning above applies" : ""}`)
  return status
}

function describe(configuration: ClusterConfig): string {
  const { timings } = configuration
  const sites = configuration.sites.map((site) => {
    const nodes = configuration.nodes.filter((node) => node.site === site.name)
    const names = nodes.map((node) => (node.votes === 1 ? node.name : `${node.name} (${node.votes} votes)`))
    return `site ${site.name}: ${names.join(", ")}`
  })
  const services = configuration.services.map((service) => {
    const resources = service.resources.map((resource) => resource.name).join(", ")
    return `service ${service.name}: ${service.mode}, ticket ${service.ticket}, proof ${service.proof.kind}: ${resources}`
  })
  const clones = (configuration.clones ?? []).map(({ name, resources }) => {
    return `clone ${name}: ${resources.map((resource) => resource.name).join(", ")}`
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
