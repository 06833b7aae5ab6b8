/** `quorumbeat service add`: a virtual IP, alone or in front of systemd units or PostgreSQL. */

import { isSameData } from "../../../protocol/canonical.ts"
import { bounds } from "../../../protocol/configuration/bounds.ts"
import type { ClusterConfig, ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { gradeOf } from "../../../protocol/proof-sheet/grade.ts"
import { readEditedText } from "../../host/files/toml-file.ts"
import { waitingFor } from "../../host/kernel/waiting/progress.ts"
import { type CommandFailure, exitStatus, failure, lineText, print, usageFailure } from "../../host/output.ts"
import { unitNames } from "../../resources/systemd/group.ts"
import { resolveAlias } from "../../resources/systemd/systemctl.ts"
import { agentOption } from "../agent-client.ts"
import { action, type Options, type Values } from "../command-line/description.ts"
import { noteChange } from "../command-line/outcome.ts"
import { applyText, noteConfiguration } from "../config/apply.ts"
import { copiesOf } from "../config/preview/copies.ts"
import { findingLines, type NodeFindings, preflight, unableNodes } from "../config/preview/preflight.ts"
import { withoutService } from "../config/text/cluster-text.ts"
import { type NewService, withService } from "../config/text/service-text.ts"
import { raisedTimingsLines, withTimingsForServices } from "../config/text/timings-text.ts"
import { TomlEditor } from "../config/text/toml-editor.ts"
import { refuseDuplicates, refuseUsedAddresses } from "../config/used-addresses.ts"
import { confirmation, hasTerminal } from "./action.ts"
import { disableAtBoot, enabledUnits, mayDisable, withoutEnabled } from "./enabled-units.ts"
import { awaitStart } from "./first-start.ts"
import { addAddress, addressResources, currentFile, refuseUnfinished } from "./services.ts"
import { accept, askYesOrNo, type Risk, sharedDataQuestion, watchdogRisk } from "./watchdog-risk.ts"

const options = {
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
  "shared-data": {
    value: ["yes", "no"],
    about:
      "whether the unit writes to anything that another node also uses, such as a shared disk, NFS or a " +
      "remote database. Asked on a terminal",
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

type AddOptions = Values<typeof options>

export const addService = action({
  summary: "add a virtual IP, a systemd unit or PostgreSQL to the running cluster",
  changes: true,
  about: `Adds a service to the running cluster, after checking that every node can run it. If its units write nothing that
another node uses, a lost node's virtual IP is blocked in its own kernel (the gate). Otherwise a watchdog resets a node
that cannot stop them, unless every node has a fence device. Repeating the command changes nothing.

\`quorumbeat service add ip ADDRESS [NAME]\` adds a virtual IP alone.`,
  words: ["NAME", "[ADDRESS]", "[NAME]"],
  options,
  examples: [
    "service add web --ip 10.0.0.50/24 --unit nginx",
    "service add web --ip 10.0.0.50/24 --unit nginx --shared-data no --yes",
    "service add accounts --ip 10.0.0.62/24 --postgresql /var/lib/postgresql/15/main",
    "service add ip 10.0.0.50/24 web",
  ],
  run({ words: [name, address, other], values }) {
    const hasParts = values.ip.length + values.unit.length > 0 || values.postgresql !== undefined
    if (hasParts && address === undefined) return add(name, values)
    if (hasParts) throw usageFailure(`unexpected \`${address}\`; see \`quorumbeat service add --help\``)
    if (name === "ip" && address !== undefined) return addAddress(address, other, values)
    if (address?.includes("/"))
      throw usageFailure(`an address needs --ip: quorumbeat service add ${name} --ip ${address}`)
    throw usageFailure(
      name === "ip"
        ? "ADDRESS is missing; see `quorumbeat service add --help`"
        : `service add ${name}: expected --ip, --unit or --postgresql; for other services, edit a copy of ${defaultPaths.config} and run quorumbeat config apply FILE`,
    )
  },
})

async function add(name: string, asked: AddOptions): Promise<number> {
  const runtimeDirectory = asked["runtime-dir"]
  const { text: current, active } = await currentFile(runtimeDirectory)
  refuseUnfinished(active)
  const existing = active.services.find((each) => each.name === name)
  const rest = existing === undefined ? current : withoutService(current, name, active.version)
  const planOf = (parts: NewService): Plan =>
    readPlan(
      withTimingsForServices(withService(rest, parts, active.version + 1, active.timings.lease), active),
      name,
    )
  const check = async (plan: Plan): Promise<readonly NodeFindings[]> => {
    const found = await preflight({ active, ...plan, also: [name] }, runtimeDirectory)
    if (existing === undefined && !asked.force) refuseDangers(name, found)
    if (existing !== undefined || asked.force || unableNodes(found, [name]).length === 0) return found
    // A node whose own address was given finds no network for it, which would be the wrong reason.
    await refuseUsedAddresses(active, plan.next, runtimeDirectory)
    throw notAdded(name, found, asked)
  }
  const parts = partsOf(name, { ...asked, unit: await fullNames(asked.unit, active) }, active)
  let plan = planOf(parts)
  refuseUsedParts(active, plan.service)
  if (existing === undefined && !asked.force)
    await refuseDuplicates(name, active, plan.next, runtimeDirectory)
  if (existing === undefined && !asked.force && asked["shared-data"] === "no")
    refuseDatabases(name, asked.unit)
  if (asked.unit.length > 0) {
    // A mistyped unit is found before the question.
    const timed = withTimeouts(parts, existing ? [] : await check(plan), existing)
    plan = await fenced((keys) => planOf({ ...timed, keys: { ...timed.keys, ...keys } }), asked, existing)
  }
  if (existing !== undefined && !isSameData(existing, plan.service))
    throw usageFailure(
      `service ${name} already exists with other settings: change it with quorumbeat config apply FILE, or remove it first`,
    )
  const findings = await check(plan)
  const isNewDatabase = existing === undefined && asked.postgresql !== undefined
  const creation = isNewDatabase ? await creationRisk(plan, findings, asked) : undefined
  const enabled = enabledUnits(findings)
  let disables = false
  const confirm = async (): Promise<void> => {
    const risk = existing === undefined ? (creation ?? riskOf(plan)) : undefined
    if (risk !== undefined) await accept(risk, asked.yes)
    disables = await mayDisable(enabled, asked.yes)
  }
  if (existing === undefined) {
    const change = {
      text: plan.text,
      file: defaultPaths.config,
      runtimeDirectory,
      findings: withoutEnabled(findings),
    }
    await applyText(change, { yes: true, confirm })
    for (const line of raisedTimingsLines(active, plan.next)) print(line)
  } else {
    print(`service ${name} already exists with these settings`)
    for (const line of findingLines(withoutEnabled(findings))) print(line)
    noteChange(false)
    noteConfiguration(active)
    await confirm()
  }
  if (disables) await disableAtBoot(enabled, runtimeDirectory)
  const unchecked = findings.flatMap(({ node, answer }) => (answer.kind === "error" ? [node.name] : []))
  if (unchecked.length > 0 && asked.unit.length > 0)
    print(
      `repeat this command when ${unchecked.join(", ")} is back, because systemd may still start the unit there at boot`,
    )
  return existing === undefined ? awaitStart(name, runtimeDirectory) : exitStatus.done
}

interface Plan {
  readonly text: string
  readonly next: ClusterConfig
  readonly service: ServiceConfig
}

function readPlan(text: string, name: string): Plan {
  const read = readEditedText(text)
  if (read.kind === "error") throw usageFailure(withOptionNames(read.error, name, text))
  const service = read.value.services.find((each) => each.name === name)
  if (service === undefined) throw usageFailure(`${name} cannot be the name of a service`)
  return { text, next: read.value, service }
}

const optionOfKey: Readonly<Record<string, string>> = {
  address: "--ip",
  device: "--device",
  unit: "--unit",
  data: "--postgresql",
}

/** The operator has typed options, and has not seen the file. */
function withOptionNames(errors: string, name: string, text: string): string {
  const file = new TomlEditor(text)
  return errors.replaceAll(
    /service\[(\d+)\]\.resource\[\d+\]\.(\w+)/g,
    (path, index: string, key: string) => {
      const owner = file.get(["service", Number(index), "name"])
      return owner === name ? (optionOfKey[key] ?? path) : `service ${owner}`
    },
  )
}

/** The addresses come before the units, which may listen on them. A database always comes first. */
function partsOf(
  name: string,
  { ip, device, unit, postgresql, ...asked }: AddOptions,
  active: ClusterConfig,
): NewService {
  if (unit.length === 0 && asked["shared-data"] !== undefined)
    throw usageFailure("--shared-data needs --unit")
  if (postgresql === undefined && asked.create) throw usageFailure("--create needs --postgresql")
  if (ip.length === 0 && device !== undefined) throw usageFailure("--device needs --ip")
  if (ip.length === 0 && postgresql !== undefined)
    throw usageFailure("--postgresql needs --ip, the address at which clients reach the primary")
  const units = unit.map((each, index) => ({
    kind: "systemd",
    name: unit.length === 1 ? "unit" : `unit-${index + 1}`,
    unit: each,
  }))
  const database =
    postgresql === undefined
      ? []
      : [{ kind: "postgresql", name: "data", data: postgresql.replace(/(?<=.)\/+$/, "") }]
  return {
    name,
    keys: postgresql === undefined ? {} : { replicas: true },
    resources: [...database, ...addressResources(ip, device, active), ...units],
  }
}

/** The configuration gets no alias, because disabling the unit removes that name. */
async function fullNames(units: readonly string[], { services }: ClusterConfig): Promise<string[]> {
  const managed = services.flatMap(({ resources }) => unitNames(resources))
  const names = new Set<string>()
  for (const unit of units) {
    const given = unitTypes.test(unit) ? unit : `${unit}.service`
    const name = await waitingFor(`systemd to show ${given}`, () => resolveAlias(given, managed))
    if (name !== given) print(`note: ${given} is an alias of ${name}`)
    names.add(name)
  }
  return [...names]
}

/** Other dots belong to the name, as in `php8.2-fpm`. */
const unitTypes = /\.(service|socket|target|mount|automount|swap|timer|path|slice|scope|device)$/

/** In ms. After its own timeout, systemd still has to kill the unit's processes. */
const killTime = 10_000

/** The cluster waits as long as systemd does on any node. An existing service keeps its timeouts. */
function withTimeouts(
  parts: NewService,
  findings: readonly NodeFindings[],
  existing: ServiceConfig | undefined,
): NewService {
  const found = findings.flatMap(({ answer }) => (answer.kind === "ok" ? answer.value : []))
  const resources = parts.resources.map((each) => {
    const kept = existing?.resources.find(({ name }) => name === each.name)
    const longest = (key: "slowStart" | "slowStop"): number | undefined => {
      const times = found.flatMap(({ [key]: slow }) =>
        slow && slow.resource === each.name ? [slow.time] : [],
      )
      if (times.length === 0) return undefined
      return Math.min(Math.ceil(Math.max(...times)) + killTime, bounds.resourceTimeout)
    }
    return {
      ...each,
      stop_timeout_ms: kept?.stopTimeout ?? longest("slowStop"),
      start_timeout_ms: kept?.startTimeout ?? longest("slowStart"),
    }
  })
  return { ...parts, resources }
}

function refuseDangers(name: string, findings: readonly NodeFindings[]): void {
  const found = findings.flatMap(({ answer }) => (answer.kind === "ok" ? answer.value : []))
  const danger = found.find(({ isDanger }) => isDanger)
  if (danger) throw failure(`${name} was not added, because ${danger.text}`)
}

/** Two services with one unit would stop it for each other. */
function refuseUsedParts({ services, clones = [] }: ClusterConfig, added: ServiceConfig): void {
  for (const other of [...services, ...clones]) {
    const unit = unitNames(other.resources).find((each) => unitNames(added.resources).includes(each))
    if (other.name !== added.name && unit !== undefined)
      throw usageFailure(`${unit} already belongs to service ${other.name}`)
  }
}

async function writesSharedData(asked: AddOptions, existing: ServiceConfig | undefined): Promise<boolean> {
  const given = asked["shared-data"]
  if (given !== undefined) return given === "yes"
  if (existing !== undefined) return existing.proof.kind === "watchdog" || existing.proof.kind === "operator"
  const question = sharedDataQuestion(asked.unit.join(" or "))
  if (!hasTerminal()) throw usageFailure(`${question} Answer with --shared-data yes or --shared-data no`)
  return askYesOrNo(question)
}

const databaseUnit =
  /^(postgres(ql)?|patroni|mysqld?|mariadb|mongod(b)?|(redis|valkey)(-server)?|mssql-server)(-?[\d.]+|@.*)?(\.service)?$/

/** Each node would have a database of its own, and a failover would switch clients between them. */
function refuseDatabases(name: string, units: readonly string[]): void {
  const unit = units.find((each) => databaseUnit.test(each))
  if (unit === undefined) return
  throw failure(
    `${name} was not added, because ${unit} is a database, and nothing would replicate it: after a failover, clients would see other data.\n` +
      `For PostgreSQL, use quorumbeat service add ${name} --ip ADDRESS --postgresql DIR. For other databases, see docs/how-to/set-up/redis-drbd.md.\n` +
      "If it replicates by itself, or its data does not matter, add --force.",
  )
}

/** Undefined if a node has data. A mistyped directory has none, so a script must ask for a new database. */
async function creationRisk(
  plan: Plan,
  findings: readonly NodeFindings[],
  asked: AddOptions,
): Promise<Risk | undefined> {
  const { name } = plan.service
  const copies = await copiesOf(name, plan, asked["runtime-dir"])
  if (copies.some(({ copy }) => copy !== undefined && copy.role !== "none")) return undefined
  const unchecked = copies.filter(({ copy }) => copy === undefined).map(({ node }) => node)
  const doubt = unchecked.length === 0 ? "" : ` (${unchecked.join(", ")} could not be checked)`
  const fact = `no node has a database in ${asked.postgresql}${doubt}`
  if (asked.create || (!asked.yes && hasTerminal()))
    return [`note: ${fact}`, "the cluster creates a new, EMPTY database unless a node has one"]
  const advice = "Correct the directory, or add --create for a new, empty database."
  const lines = [`${name} was not added, because ${fact}`, ...findingLines(findings).map(lineText), advice]
  throw failure(lines.join("\n"))
}

/** The gate fences addresses only, so a program without one needs more, whatever it writes. */
async function fenced(
  planned: (keys: NewService["keys"]) => Plan,
  asked: AddOptions,
  existing: ServiceConfig | undefined,
): Promise<Plan> {
  if (asked.ip.length > 0 && !(await writesSharedData(asked, existing))) {
    const plan = planned({ proof: "gate" })
    if (existing === undefined && !asked.force) refuseDatabases(plan.service.name, asked.unit)
    return plan
  }
  const byDevice = planned({ proof: "operator" })
  return gradeOf(byDevice.next, byDevice.service).word === "fence-device"
    ? byDevice
    : planned({ proof: "watchdog" })
}

function notAdded(name: string, findings: readonly NodeFindings[], { ip }: AddOptions): CommandFailure {
  const unable = unableNodes(findings, [name]).map((node) => node.name)
  const reasons = findings.flatMap(({ node, answer }) =>
    (answer.kind === "ok" ? answer.value : [])
      .filter(({ prevents }) => prevents.includes(name))
      .map(({ subject, text }) => ({ node: node.name, subject, text })),
  )
  const lines = [...Map.groupBy(reasons, ({ text }) => text)].map(
    ([text, same]) => `  on ${same.map(({ node }) => node).join(", ")}: ${text}`,
  )
  const verdict = `${name} was not added, because ${unable.join(", ")} cannot run it:`
  const why =
    ip.length === 0
      ? "without --ip there is no address to block"
      : "blocking its address does not protect shared data"
  if (reasons.some(({ subject }) => subject === "watchdog"))
    lines.push(`It needs a watchdog to reset a node that cannot stop it, because ${why}.`)
  const advice = "Fix that and repeat the command, or add --force."
  return failure([verdict, ...lines, advice].join("\n"))
}

function riskOf({ next, service }: Plan): Risk | undefined {
  if (service.proof.kind === "watchdog") return watchdogRisk(next, service)
  if (service.replicas !== true) return undefined
  return [
    "The cluster takes over the server that has data, and copies it to the other nodes.",
    "PostgreSQL may be restarted",
  ]
}
