/**
 * The steps of `service add --compose` before the change: it chooses the engine, gets the images and volumes
 * on each node, and compares the nodes (SPEC CT8, CT9). The result is the paths to mirror, and the resources.
 */
import { isIP } from "node:net"
import { bounds } from "../../../../protocol/configuration/bounds.ts"
import type { Result } from "../../../../protocol/result.ts"
import { type CommandFailure, failure, print, usageFailure } from "../../../host/output.ts"
import {
  type ComposeResource,
  type EngineName,
  projectShape,
} from "../../../resources/compose/description.ts"
import type { StackAnswer, StackRequest } from "../../../resources/compose/questions.ts"
import type { StackSurvey } from "../../../resources/compose/survey.ts"
import { pathProblem } from "../../../resources/directory/description.ts"
import type { NewService } from "../../config/text/service-text.ts"

/** An error begins with the name of the node. */
export type AskStack = <Request extends StackRequest>(
  node: string,
  request: Request,
) => Promise<Result<StackAnswer[Request["verb"]], string>>

export interface WantedStack {
  /** Of the service. */
  readonly name: string
  readonly file: string
  readonly engine: EngineName | undefined
  readonly nodes: readonly string[]
  readonly isForced: boolean
  /** The resource of a repeated command. */
  readonly existing: ComposeResource | undefined
}

export interface PlannedStack {
  readonly paths: readonly string[]
  readonly resource: NewService["resources"][number]
  /** Undefined if the nodes differ. */
  readonly digest: string | undefined
  readonly runsOn: readonly string[]
  readonly ports: StackSurvey["ports"]
  readonly bypasses: readonly string[]
}

interface Surveyed extends StackSurvey {
  readonly node: string
}

/** In ms. A start may wait for health checks. `stop` is added to the grace periods. */
const timeouts = { start: 300_000, stop: 60_000, monitor: 60_000 }

export async function planStack(wanted: WantedStack, ask: AskStack): Promise<PlannedStack> {
  const { name, file, nodes, existing } = wanted
  const answerOf = async <Request extends StackRequest>(
    node: string,
    request: Request,
  ): Promise<StackAnswer[Request["verb"]]> => {
    const answer = await ask(node, request)
    if (answer.kind === "error") throw refusal(name, [answer.error])
    return answer.value
  }
  const { engine, project: known } =
    existing ??
    engineOf(
      wanted,
      await Promise.all(
        nodes.map(async (node) => ({ node, ...(await answerOf(node, { verb: "engines", file })) })),
      ),
    )
  const survey = async (): Promise<readonly Surveyed[]> => {
    const request = { verb: "survey", file, engine, project: known } as const
    const found = await Promise.all(nodes.map(async (node) => ({ node, ...(await answerOf(node, request)) })))
    refuseFindings(wanted, found)
    return found
  }
  let surveys = await survey()
  if (surveys.some(({ missingImages, missingVolumes }) => missingImages.length + missingVolumes.length > 0)) {
    for (const { node, missingImages, missingVolumes } of surveys) {
      for (const image of missingImages) await pull(wanted, { node, engine, image }, surveys, ask)
      for (const volume of missingVolumes) print(`creating the volume ${volume.name} on ${node}`)
      if (missingVolumes.length > 0) await answerOf(node, { verb: "volumes", file, engine })
    }
    surveys = await survey()
  }
  const [first] = surveys
  if (first === undefined) throw usageFailure("--nodes: expected the names of nodes")
  const mismatches = surveys.flatMap((other) => dataMismatches(first, other, engine))
  if (mismatches.length > 0) throw refusal(name, mismatches)
  for (const text of placed(surveys, ({ warnings }) => warnings)) print({ warning: text })
  const digest = surveys.every((other) => other.digest === first.digest) ? first.digest : undefined
  const system = first.directories.flatMap((path) => pathProblem(path) ?? [])
  if (system.length > 0) throw refusal(name, [...system, "Mount it read-only, or mount another directory"])
  if (digest === undefined && !wanted.isForced)
    throw refusal(name, [
      `the nodes resolve ${file} differently. Install the same version of Compose on each`,
    ])
  return {
    paths: first.directories,
    digest,
    runsOn: surveys.filter(({ isRunning }) => isRunning).map(({ node }) => node),
    ports: first.ports,
    bypasses: [...new Set(surveys.flatMap(({ bypasses }) => bypasses))],
    resource: {
      kind: "compose",
      name: existing?.name ?? "containers",
      file,
      engine,
      project: first.project,
      digest: existing === undefined ? digest : existing.digest,
      start_timeout_ms: existing?.startTimeout ?? timeouts.start,
      // Two fifths of a stop's time are kept for an engine that hangs.
      stop_timeout_ms:
        existing?.stopTimeout ?? Math.min(Math.ceil(2 * first.grace) + timeouts.stop, bounds.resourceTimeout),
      monitor_timeout_ms: existing?.monitorTimeout ?? timeouts.monitor,
    },
  }
}

/**
 * Adds the stack to a service. A port that is published on all addresses would stay open on the node's own
 * ones, so under the gate it gets a `port` resource (SPEC CT7).
 */
export function withStack(parts: NewService, stack: PlannedStack): NewService {
  if (parts.keys.proof !== "gate") return { ...parts, resources: [...parts.resources, stack.resource] }
  if (stack.bypasses.length > 0) throw refusal(parts.name, stack.bypasses)
  const virtual = parts.resources.flatMap(({ address }) => String(address).split("/").slice(0, 1))
  const isCovered = (address: string): boolean =>
    virtual.includes(address) || address === "::1" || (isIP(address) === 4 && address.startsWith("127."))
  const open = stack.ports.filter(({ address }) => !isCovered(address))
  const remedy = "Publish it on the virtual IP or on 127.0.0.1, or use --shared-data yes"
  if (open.some(({ port, protocol }) => port === undefined || !["tcp", "udp"].includes(protocol)))
    throw refusal(parts.name, [
      `a published port is not a fixed TCP or UDP port, so the gate cannot close it. ${remedy}`,
    ])
  const ports = new Map(open.map(({ port, protocol }) => [`${protocol}-${port}`, { port, protocol }]))
  // One resource is the stack, and one its mirror.
  const room = bounds.resources - parts.resources.length - 2
  if (ports.size > room)
    throw refusal(parts.name, [
      `${ports.size} ports are published on all addresses, and the gate can close ${room} for this service. Publish them on the virtual IP`,
    ])
  const gated = [...ports].map(([name, keys]) => ({ kind: "port", name, ...keys }))
  return { ...parts, resources: [...parts.resources, ...gated, stack.resource] }
}

function refusal(name: string, reasons: readonly string[]): CommandFailure {
  return failure([`${name} was not added:`, ...reasons.map((reason) => `  ${reason}`)].join("\n"))
}

/** One line for each text, with all nodes that have it. */
function placed<T extends { readonly node: string }>(
  all: readonly T[],
  textsOf: (each: T) => readonly string[],
): readonly string[] {
  const found = all.flatMap((each) => textsOf(each).map((text) => ({ node: each.node, text })))
  return [...Map.groupBy(found, ({ text }) => text)].map(
    ([text, same]) => `on ${same.map(({ node }) => node).join(", ")}: ${text}`,
  )
}

/** A stack that has containers keeps its engine, and the project name from which its volumes get theirs. */
function engineOf(
  { name, file, engine: given }: WantedStack,
  nodes: readonly ({ readonly node: string } & StackAnswer["engines"])[],
): { readonly engine: EngineName; readonly project: string | undefined } {
  const all = nodes.flatMap(({ engines }) => engines)
  const namesOf = (list: typeof all): readonly EngineName[] => [...new Set(list.map(({ engine }) => engine))]
  const used = namesOf(all.filter(({ projects }) => projects.length > 0))
  const foreign = used.find((each) => each !== (given ?? used[0]))
  if (foreign !== undefined)
    throw refusal(name, [
      `${foreign} has containers of ${file}, and ${given ?? used[0]} would run it. Remove them`,
    ])
  const working = namesOf(all.filter(({ problem }) => problem === undefined))
  const [engine, second] = given
    ? [given]
    : ([used, working].find(({ length }) => length > 0) ?? namesOf(all))
  if (engine === undefined) throw refusal(name, ["no node has Docker or podman. Install one of them on each"])
  if (second !== undefined && working.length > 0)
    throw usageFailure("both Docker and podman are installed: add --engine docker or --engine podman")
  const problems = placed(nodes, ({ engines }) => {
    const own = engines.find((each) => each.engine === engine)
    return own === undefined ? [`${engine} is not installed`] : [own.problem ?? []].flat()
  })
  if (problems.length > 0) throw refusal(name, problems)
  const projects = [...new Set(all.flatMap((each) => each.projects))]
  if (projects.length > 1)
    throw refusal(name, [
      `${file} has containers of the projects ${projects.join(" and ")}. Remove all but one`,
    ])
  return { engine, project: projects[0] }
}

function refuseFindings({ name, isForced, existing }: WantedStack, surveys: readonly Surveyed[]): void {
  const badName = (project: string): readonly string[] =>
    projectShape.test(project) ? [] : [`"${project}" cannot be the name of a project. Rename its directory`]
  const isStrict = !isForced && existing === undefined
  const reasons = [
    ...placed(surveys, ({ refusals, project }) => [...refusals, ...badName(project)]),
    ...(isStrict
      ? placed(surveys, ({ dangers }) => dangers.map((text) => `${text}. --force accepts that`))
      : []),
    ...(isForced ? [] : fileMismatches(surveys)),
  ]
  if (reasons.length > 0) throw refusal(name, reasons)
}

function fileMismatches(surveys: readonly Surveyed[]): readonly string[] {
  const paths = new Set(surveys.flatMap(({ contents }) => Object.keys(contents)))
  return [...paths].flatMap((path) => {
    const states = Map.groupBy(surveys, ({ contents }) => contents[path] ?? "missing")
    if (states.size === 1) return []
    const lacking = states.get("missing")?.map(({ node }) => node)
    return lacking === undefined
      ? `${path} differs between the nodes, and is not mirrored. Make it the same on each`
      : `${path} is missing on ${lacking.join(", ")}, and is not mirrored. Copy it there`
  })
}

/** `--force` overrides none of these, because a failover would run another program, or use other data. */
function dataMismatches(first: Surveyed, other: Surveyed, engine: EngineName): readonly string[] {
  const both = `${first.node} and ${other.node}`
  const images = Object.entries(first.images)
    .filter(([image, { content }]) => (other.images[image]?.content ?? content) !== content)
    .map(
      ([image]) =>
        `${image} is a different image on ${both}. Pull it on both, or ${copyAdvice(engine, image)}`,
    )
  const unshared = [first, other].flatMap(({ node, directories }) =>
    directories
      .filter((path) => !first.directories.includes(path) || !other.directories.includes(path))
      .map((path) => `${path} on ${node}`),
  )
  const paths = `the volumes must have the same paths on ${both}, but are ${unshared.join(", ")}. Check the engine's data directory, and symbolic links`
  return [...images, ...(unshared.length > 0 ? [paths] : [])]
}

function copyAdvice(engine: EngineName, image: string): string {
  return `copy it with ${engine} save ${image} | ssh NODE ${engine} load`
}

/** A node's digests may be those of several registries, or of one architecture. */
async function pull(
  { name, file }: WantedStack,
  { node, engine, image }: { readonly node: string; readonly engine: EngineName; readonly image: string },
  surveys: readonly Surveyed[],
  ask: AskStack,
): Promise<void> {
  print(`pulling ${image} on ${node}`)
  const digests = new Set(surveys.flatMap(({ images }) => images[image]?.digests ?? []))
  let reason = ""
  for (const digest of [...digests, undefined]) {
    const answer = await ask(node, { verb: "pull", file, engine, image, digest })
    if (answer.kind === "ok") return
    reason = answer.error.split("\n").at(-1) ?? ""
  }
  throw refusal(name, [
    `${image} cannot be pulled on ${node} (${reason})`,
    `Log in to its registry as root there, or build it on one node and ${copyAdvice(engine, image)}`,
  ])
}
