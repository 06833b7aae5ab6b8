/** `quorumbeat service add`: a virtual IP, alone or in front of systemd units or PostgreSQL. */

import { isSameData } from "../../../protocol/canonical.ts"
import type { CloneConfig, ClusterConfig, ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { gradeOf } from "../../../protocol/proof-sheet/grade.ts"
import { type CommandFailure, exitStatus, failure, lineText, print, usageFailure } from "../../host/output.ts"
import { outermost } from "../../resources/systemd/data/paths.ts"
import { unitNames } from "../../resources/systemd/group.ts"
import { action } from "../command-line/description.ts"
import { noteChange } from "../command-line/outcome.ts"
import { applyText, noteConfiguration } from "../config/apply.ts"
import { copiesOf } from "../config/preview/copies.ts"
import {
  filterFindings,
  findingLines,
  type NodeFindings,
  preflight,
  unableNodes,
} from "../config/preview/preflight.ts"
import { withoutService } from "../config/text/cluster-text.ts"
import { type NewService, withService } from "../config/text/service-text.ts"
import { raisedTimingsLines, withTimingsForServices } from "../config/text/timings-text.ts"
import { refuseDuplicates, refuseUsedAddresses } from "../config/used-addresses.ts"
import { uninterruptedOnceCommitted } from "../interruption.ts"
import { hasTerminal } from "./action.ts"
import { Adoption } from "./adding/adoption.ts"
import { withStack } from "./adding/compose.ts"
import { stackFor, withDigest } from "./adding/compose-nodes.ts"
import { completeMirror, mirrorFor, wantedMirror } from "./adding/data.ts"
import { cloneNameOf, cloneOf, describeClone, onEveryNode } from "./adding/every-node.ts"
import {
  acceptData,
  askAboutData,
  dataIn,
  moveToData,
  refuseDatabases,
  warnOfData,
} from "./adding/local-data.ts"
import { type AddOptions, options } from "./adding/options.ts"
import { fullNames, type Plan, partsOf, readPlan, withTimeouts } from "./adding/plan.ts"
import { disableAtBoot, enabledUnits, mayDisable, withoutEnabled } from "./enabled-units.ts"
import { awaitStart } from "./first-start.ts"
import { withMirror } from "./mirror/plan.ts"
import { addAddress, applyFile, currentFile, refuseUnfinished } from "./services.ts"
import { accept, askYesOrNo, type Risk, sharedDataQuestion, watchdogRisk } from "./watchdog-risk.ts"

export const addService = action({
  summary: "add a virtual IP, a systemd unit or PostgreSQL to the running cluster",
  changes: true,
  about: `Adds a service to the running cluster, after checking that every node can run it. If its units write nothing that
another node uses, it is fenced by the gate: the kernel of a lost node blocks the virtual IP. Otherwise it is fenced
by fence devices if every node has one, or else by a watchdog. Repeating the command changes nothing.

With --data, a directory is mirrored between two nodes, and follows the service. --compose does the same for the
volumes of a Compose stack. The command names other data that
would stay behind in a failover. If the first start fails, the command removes the service,
and restarts the programs that it had stopped.

\`quorumbeat service add ip ADDRESS [NAME]\` adds a virtual IP alone.`,
  words: ["NAME", "[ADDRESS]", "[NAME]"],
  options,
  examples: [
    "service add web --ip 10.0.0.50/24 --unit nginx",
    "service add web --ip 10.0.0.50/24 --unit nginx --shared-data no --yes",
    "service add shop --ip 10.0.0.52/24 --unit mariadb --data /var/lib/mysql",
    "service add wiki --ip 10.0.0.54/24 --compose /srv/wiki/compose.yaml",
    "service add proxy --ip 10.0.0.51/24 --unit haproxy --every-node",
    "service add accounts --ip 10.0.0.62/24 --postgresql /var/lib/postgresql/15/main",
    "service add ip 10.0.0.50/24 web",
  ],
  run({ words: [name, address, other], values }) {
    const hasParts =
      values.ip.length + values.unit.length > 0 || (values.postgresql ?? values.compose) !== undefined
    if (hasParts && address === undefined) return add(name, values)
    if (hasParts) throw usageFailure(`unexpected \`${address}\`; see \`quorumbeat service add --help\``)
    if (values.data.length > 0) throw usageFailure("--data needs --unit")
    if (values["every-node"]) throw usageFailure("--every-node needs --ip and --unit")
    if (values["accept-local-data"] && address === undefined) return acceptData(name, values["runtime-dir"])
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
  const oldClone = cloneOf(existing, active)
  const isEverywhere = asked["every-node"] || oldClone !== undefined
  const names = isEverywhere ? [name, cloneNameOf(name)] : [name]
  const rest = [existing, oldClone].reduce(
    (text, old) => (old ? withoutService(text, old.name, active.version) : text),
    current,
  )
  const inFull = { ...asked, unit: await fullNames(asked.unit, active) }
  let parts = partsOf(name, inFull, active)
  const stack = await stackFor(name, asked, { active, existing })
  const mirror = await mirrorFor(wantedMirror(name, asked, stack), { active, existing }, inFull, stack)
  if (existing !== undefined && asked.data.length > 0 && mirror === undefined)
    throw usageFailure(
      `service ${name} already exists without a mirror: run quorumbeat service remove ${name}, and repeat this command`,
    )
  const planOf = (parts: NewService, keys: NewService["keys"] = {}): Plan => {
    const own: NewService = { ...parts, keys: { ...parts.keys, local_data: existing?.localData, ...keys } }
    const programs = stack === undefined ? own : withStack(own, stack)
    const whole = mirror === undefined ? programs : withMirror(programs, mirror)
    const text = (isEverywhere ? onEveryNode(whole) : [whole]).reduce(
      (file, service) => withService(file, service, active.version + 1, active.timings.lease),
      rest,
    )
    return { ...readPlan(withTimingsForServices(text, active), name), mirror }
  }
  const isStrict = existing === undefined && !asked.force
  const check = async (plan: Plan): Promise<readonly NodeFindings[]> => {
    const found = await preflight({ active, ...plan, also: names }, runtimeDirectory)
    if (isStrict) refuseDangers(name, found)
    if (!isStrict || unableNodes(found, names).length === 0) return found
    // A node whose own address was given finds no network for it, which would be the wrong reason.
    await refuseUsedAddresses(active, plan.next, runtimeDirectory)
    throw notAdded(names, found, asked)
  }
  let plan = planOf(parts)
  refuseUsedParts(active, plan.clone ?? plan.service, names)
  if (isStrict) await refuseDuplicates(name, active, plan.next, runtimeDirectory)
  const refusesDatabases = isStrict && !isEverywhere && !asked["accept-local-data"] && mirror === undefined
  const findData = async (): Promise<readonly string[]> =>
    dataIn(await preflight({ active, ...plan, also: names }, runtimeDirectory))
  if (refusesDatabases && asked["shared-data"] === "no") await refuseDatabases(name, asked.unit, findData)
  if (asked.unit.length > 0 || stack !== undefined) {
    // A mistyped unit is found before the question.
    if (stack === undefined)
      parts = withTimeouts(parts, existing ? [] : await check(plan), oldClone ?? existing)
    const proof = isEverywhere ? undefined : await proofFor((keys) => planOf(parts, keys), asked, existing)
    if (refusesDatabases && proof === "gate") await refuseDatabases(name, asked.unit, findData)
    parts = { ...parts, keys: { ...parts.keys, proof } }
    plan = planOf(parts)
  }
  if (
    existing !== undefined &&
    !isSameData({ service: existing, clone: oldClone }, { service: plan.service, clone: plan.clone })
  )
    throw usageFailure(
      `service ${name} already exists with other settings: change it with quorumbeat config apply FILE, or remove it first`,
    )
  const updated = existing && stack && withDigest(current, existing, active.version + 1, stack)
  if (updated !== undefined) return applyFile(updated, runtimeDirectory)
  const findings = await check(plan)
  if (existing !== undefined) return repeat(existing, active, findings, asked)
  const data = dataIn(findings)
  const isAsked = data.length > 0 && !asked["accept-local-data"] && !asked.yes && hasTerminal()
  const isGated = plan.service.proof.kind === "gate"
  const choices = {
    mayRunEverywhere: isGated && plan.service.replicas !== true,
    mayMirror: asked.postgresql === undefined && active.sites.length === 1 && plan.service.nodes.length === 2,
  }
  const answer = isAsked ? await askAboutData(name, data, choices) : undefined
  if (answer === "every-node") return add(name, { ...asked, "every-node": true })
  if (answer === "mirror")
    return add(name, {
      ...asked,
      data: outermost([...asked.data, ...data]),
      "data-from": mirror?.source,
      "shared-data": isGated ? "no" : "yes",
    })
  if (mirror !== undefined) print(mirror.summary)
  if (data.length > 0 && (isAsked || asked["accept-local-data"])) plan = planOf(parts, { local_data: data })
  return carryOut(plan, { text: current, active }, findings, asked)
}

async function carryOut(
  plan: Plan,
  before: { readonly text: string; readonly active: ClusterConfig },
  findings: readonly NodeFindings[],
  asked: AddOptions,
): Promise<number> {
  const { "runtime-dir": runtimeDirectory, force: isForced } = asked
  const { text, next, service, clone } = plan
  const { name } = service
  const creation = asked.postgresql === undefined ? undefined : await creationRisk(plan, findings, asked)
  const enabled = enabledUnits(findings)
  const added = clone === undefined ? [name] : [name, clone.name]
  const adoption =
    asked.unit.length > 0 || (asked.postgresql ?? asked.compose) !== undefined
      ? new Adoption({
          name,
          added,
          next,
          before: before.text,
          after: text,
          isForced,
          runtimeDirectory,
          originals: plan.mirror?.originals,
        })
      : undefined
  const notice = `still waiting for the first start of ${name}, to restore the previous setup if the start fails; press Ctrl-C again to stop waiting`
  await uninterruptedOnceCommitted(notice, async (commit) => {
    let disables = false
    const confirm = async (): Promise<void> => {
      const risk = creation ?? riskOf(plan)
      if (risk !== undefined) await accept(risk, asked.yes)
      disables = await mayDisable(enabled, asked.yes)
      await adoption?.prepare()
      if (adoption !== undefined) commit()
    }
    await applyText(
      { text, file: defaultPaths.config, runtimeDirectory, findings: otherFindings(findings) },
      { yes: true, confirm },
    )
    for (const line of raisedTimingsLines(before.active, next)) print(line)
    // Units that are put back stay enabled. Until then their guards hold at a boot (SPEC SU6).
    await adoption?.complete()
    if (disables) await disableAtBoot(enabled, runtimeDirectory)
  })
  nameUnchecked(findings, asked)
  if (adoption === undefined) await awaitStart(name, runtimeDirectory)
  else if (service.replicas !== true && dataIn(findings).length > 0)
    await moveToData(name, adoption.earlierNodes, runtimeDirectory)
  if (clone !== undefined) await describeClone(clone.name, runtimeDirectory)
  else if (asked.unit.length > 0) await settleData(name, service.localData ? [] : dataIn(findings), asked)
  await completeMirror(service, runtimeDirectory)
  return exitStatus.done
}

/** For a service that exists with these settings. */
async function repeat(
  service: ServiceConfig,
  active: ClusterConfig,
  findings: readonly NodeFindings[],
  asked: AddOptions,
): Promise<number> {
  const { name } = service
  print(`service ${name} already exists with these settings`)
  for (const line of findingLines(otherFindings(findings))) print(line)
  noteChange(false)
  noteConfiguration(active)
  const enabled = enabledUnits(findings)
  if (await mayDisable(enabled, asked.yes)) await disableAtBoot(enabled, asked["runtime-dir"])
  nameUnchecked(findings, asked)
  await settleData(name, dataIn(findings), asked)
  await completeMirror(service, asked["runtime-dir"])
  return exitStatus.done
}

function settleData(name: string, found: readonly string[], asked: AddOptions): Promise<unknown> {
  const { "runtime-dir": runtimeDirectory } = asked
  return asked["accept-local-data"]
    ? acceptData(name, runtimeDirectory)
    : warnOfData(name, found, runtimeDirectory)
}

/** Those for which the command has no question of its own. */
function otherFindings(findings: readonly NodeFindings[]): readonly NodeFindings[] {
  return filterFindings(withoutEnabled(findings), ({ localData }) => localData === undefined)
}

function nameUnchecked(findings: readonly NodeFindings[], { unit }: AddOptions): void {
  const unchecked = findings.flatMap(({ node, answer }) => (answer.kind === "error" ? [node.name] : []))
  if (unchecked.length > 0 && unit.length > 0)
    print(
      `repeat this command when ${unchecked.join(", ")} is back, because systemd may still start the unit there at boot`,
    )
}

function refuseDangers(name: string, findings: readonly NodeFindings[]): void {
  const found = findings.flatMap(({ answer }) => (answer.kind === "ok" ? answer.value : []))
  const danger = found.find(({ isDanger }) => isDanger)
  if (danger) throw failure(`${name} was not added, because ${danger.text}`)
}

/** Two services with one unit would stop it for each other. */
function refuseUsedParts(
  { services, clones = [] }: ClusterConfig,
  added: CloneConfig,
  own: readonly string[],
): void {
  for (const other of [...services, ...clones]) {
    const unit = unitNames(other.resources).find((each) => unitNames(added.resources).includes(each))
    if (!own.includes(other.name) && unit !== undefined)
      throw usageFailure(`${unit} already belongs to service ${other.name}`)
  }
}

async function writesSharedData(asked: AddOptions, existing: ServiceConfig | undefined): Promise<boolean> {
  const given = asked["shared-data"]
  if (given !== undefined) return given === "yes"
  if (existing !== undefined) return existing.proof.kind === "watchdog" || existing.proof.kind === "operator"
  const question = sharedDataQuestion(
    (asked.compose === undefined ? asked.unit.join(" or ") : "a container, apart from its volumes,") +
      (asked.data.length > 0 ? ", apart from the mirror," : ""),
  )
  if (!hasTerminal()) throw usageFailure(`${question} Answer with --shared-data yes or --shared-data no`)
  return askYesOrNo(question)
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
async function proofFor(
  planned: (keys: NewService["keys"]) => Plan,
  asked: AddOptions,
  existing: ServiceConfig | undefined,
): Promise<ServiceConfig["proof"]["kind"]> {
  if (asked.ip.length > 0 && !(await writesSharedData(asked, existing))) return "gate"
  const byDevice = planned({ proof: "operator" })
  return gradeOf(byDevice.next, byDevice.service).word === "fence-device" ? "operator" : "watchdog"
}

/** `names` begins with the service. */
function notAdded(
  names: readonly string[],
  findings: readonly NodeFindings[],
  { ip, unit }: AddOptions,
): CommandFailure {
  const [name] = names
  const unable = unableNodes(findings, names).map((node) => node.name)
  const reasons = findings.flatMap(({ node, answer }) =>
    (answer.kind === "ok" ? answer.value : [])
      .filter(({ prevents }) => prevents.some((each) => names.includes(each)))
      .map((finding) => ({ ...finding, node: node.name })),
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
  const advice =
    unit.length > 0 && reasons.some(({ isUngated }) => isUngated)
      ? "Nothing was stopped. To fence it with a watchdog or a fence device instead of the gate, use --shared-data yes."
      : "Fix that and repeat the command. --force would add the service anyway, but not remove the obstacle."
  return failure([verdict, ...lines, advice].join("\n"))
}

function riskOf({ next, service, mirror }: Plan): Risk | undefined {
  if (service.proof.kind === "watchdog") return watchdogRisk(next, service)
  if (mirror !== undefined)
    return [
      "The program is stopped on both nodes while its data is copied.",
      "the program cannot serve clients during the copy",
    ]
  if (service.replicas !== true) return undefined
  return [
    "The cluster takes over the server that has data, and copies it to the other nodes.",
    "PostgreSQL may be restarted",
  ]
}
