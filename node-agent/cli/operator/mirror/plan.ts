/**
 * Chooses the nodes, the source, the size and the numbers of a new mirror, from what both nodes report.
 * Changes nothing. The kernel module, the file system and the room are checked with the other resources.
 */
import { bounds } from "../../../../protocol/configuration/bounds.ts"
import type { ClusterConfig, ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { declaredPorts } from "../../../control/clients/doors.ts"
import { type CommandFailure, failure, print, usageFailure } from "../../../host/output.ts"
import {
  imageSizes,
  imagesParent,
  overlap,
  ownersMax,
  pathProblem,
} from "../../../resources/directory/description.ts"
import { mirrorKind, mirrorOf } from "../../../resources/directory/mirror-of.ts"
import { ownerEntries, ownerMismatches, ownersManual } from "../../../resources/directory/owners.ts"
import type { MirrorAnswer, MirrorRequest } from "../../../resources/directory/questions.ts"
import type { MachineSurvey, PathSurvey } from "../../../resources/directory/survey.ts"
import { kindOf } from "../../../resources/kinds.ts"
import type { NewService } from "../../config/text/service-text.ts"
import type { AskMirror } from "./ask.ts"

export interface WantedMirror {
  readonly name: string
  readonly paths: readonly string[]
  readonly nodes?: readonly string[] | undefined
  readonly source?: string | undefined
  /** In MB. */
  readonly size?: number | undefined
  /** An engine creates missing volumes, and the users in a container are not those of the machine. */
  readonly isOfContainers?: boolean
}

export interface Surroundings {
  readonly active: ClusterConfig
  /** The node on which the command runs. */
  readonly self: string
  readonly ask: AskMirror
  /** Whether the service's program runs on the node now. Undefined if that is unknown. */
  readonly runsOn: (node: string) => Promise<boolean | undefined>
  /** Lets the operator choose one of the nodes. Undefined in a script. */
  readonly choose: ((nodes: readonly string[]) => Promise<string>) | undefined
}

export interface Mirror {
  /** In order of preference. */
  readonly nodes: readonly string[]
  readonly source: string | undefined
  readonly resource: NewService["resources"][number]
  /** The directories that have files now, and that the agents will set aside. */
  readonly originals: readonly { readonly node: string; readonly path: string }[]
  /** What the command will do, for the operator. */
  readonly summary: string
}

interface Holding {
  readonly node: string
  readonly machine: MachineSurvey
  /** In the order of the wanted paths. */
  readonly paths: readonly PathSurvey[]
}

/** The port that DRBD's manual uses. */
const firstPort = 7_789
/** Leaves the low numbers to devices that an operator sets up. */
const firstMinor = 100
/** In MB. */
const defaultSizeMin = 1_024
/** mke2fs makes one inode for each 16 kB. */
const entriesPerMegabyte = 64
/** In ms. Allows for a slow disk, which copies and compares 2 MB or 50 files in a second. */
const copyTime = { base: 120_000, perMegabyte: 500, perEntry: 20 }

/** Puts the mirror before the other resources of a service. */
export function withMirror(parts: NewService, { nodes, resource }: Mirror): NewService {
  return {
    ...parts,
    keys: { ...parts.keys, replicas: true, nodes },
    resources: [resource, ...parts.resources],
  }
}

/** The mirror that a repeated command means. Undefined if the service has none. */
export function existingMirror(
  wanted: WantedMirror,
  service: ServiceConfig,
  active: ClusterConfig,
): Mirror | undefined {
  const mirror = mirrorOf(service)
  if (mirror === undefined) return undefined
  const { name, images, port, minor, source, owners, size, startTimeout, stopTimeout } = mirror
  const nodes = service.nodes.flatMap((id) => active.nodes.find((node) => node.id === id)?.name ?? [])
  const isSamePair = wanted.nodes?.every((node) => nodes.includes(node)) ?? true
  return {
    nodes: isSamePair ? nodes : (wanted.nodes ?? nodes),
    source,
    originals: [],
    summary: "",
    resource: {
      kind: mirrorKind,
      name,
      paths: wanted.paths,
      images,
      size_mb: wanted.size ?? size,
      port,
      minor,
      source: source && (wanted.source ?? source),
      owners,
      start_timeout_ms: startTimeout,
      stop_timeout_ms: stopTimeout,
    },
  }
}

export async function planMirror(wanted: WantedMirror, around: Surroundings): Promise<Mirror> {
  const { name, paths } = wanted
  const pair = pairOf(wanted, around.active)
  refusePaths(wanted, around.active)
  const holdings: Holding[] = []
  for (const node of pair) holdings.push(await holdingOf(node, wanted, around))
  const source = await sourceOf(holdings, wanted, around)
  const other = pair.find((node) => node !== source.node) ?? ""
  if (!wanted.isOfContainers) {
    const missing = paths.find((_, index) => !source.paths[index]?.exists)
    if (missing !== undefined)
      throw refusal(
        name,
        `${source.node} has no ${missing}. Correct the path, or create the directory with its owner`,
      )
    await refuseOtherOwners(source, other, wanted, around)
  }
  const { megabytes, entries } = totalOf(source)
  const size = sizeFor(source, wanted)
  const time = copyTime.base + megabytes * copyTime.perMegabyte + entries * copyTime.perEntry
  const owners = wanted.isOfContainers ? [] : ownersOf(source).slice(0, ownersMax)
  const place = freePlace(name, holdings, around.active)
  return {
    nodes: [source.node, other],
    source: source.node,
    originals: holdings.flatMap(({ node, paths: found }) =>
      paths.flatMap((path, index) => (found[index]?.entries ? { node, path } : [])),
    ),
    summary:
      `${paths.join(", ")} of ${source.node} (${megabytes} MB) will be copied into an image of ${size} MB in ${place.images}, ` +
      `and mirrored to ${other} over TCP port ${place.port}, without encryption. Each node keeps its original as PATH.before-quorumbeat.`,
    resource: {
      kind: mirrorKind,
      name: "data",
      paths,
      images: place.images,
      size_mb: size,
      port: place.port,
      minor: place.minor,
      source: source.node,
      owners: owners.length > 0 ? owners : undefined,
      start_timeout_ms: Math.min(time, bounds.resourceTimeout),
    },
  }
}

function refusal(name: string, reason: string): CommandFailure {
  return failure(`${name} was not added, because ${reason}`)
}

function pairOf(
  { name, nodes: given, source }: WantedMirror,
  { sites, nodes }: ClusterConfig,
): readonly string[] {
  const names: readonly string[] = nodes.map((node) => node.name)
  if (sites.length > 1) throw refusal(name, "a directory can be mirrored only in a cluster with one site")
  if (names.length === 1) throw refusal(name, "a mirror needs two nodes. Add one with quorumbeat invite")
  if (given === undefined && names.length > 2)
    throw usageFailure(
      `a mirror has two copies, and the cluster has ${names.length} nodes: choose two, for example with --nodes ${names.slice(0, 2)}`,
    )
  const pair = given ?? names
  if (pair.length !== 2 || pair[0] === pair[1] || !pair.every((node) => names.includes(node)))
    throw usageFailure(`--nodes: found ${pair}, expected two of ${names.join(", ")}`)
  if (source !== undefined && !pair.includes(source))
    throw usageFailure(`--data-from: found ${source}, expected ${pair.join(" or ")}`)
  return pair
}

function refusePaths({ name, paths }: WantedMirror, { services }: ClusterConfig): void {
  for (const [index, path] of paths.entries()) {
    if (!path.startsWith("/")) throw usageFailure(`--data: found ${path}, expected an absolute path`)
    const twin = paths.slice(0, index).find((earlier) => overlap(path, earlier))
    const problem = pathProblem(path) ?? (twin && `${path} overlaps ${twin}`)
    if (problem !== undefined) throw usageFailure(`--data: ${problem}`)
    for (const service of services) {
      const own = service.resources.flatMap((resource) => kindOf(resource).dataDirectories(resource))
      const used = [...(mirrorOf(service)?.paths ?? []), ...own].find((taken) => overlap(path, taken))
      if (used !== undefined) throw refusal(name, `${path} overlaps ${used} of service ${service.name}`)
    }
  }
}

async function answerOf<Request extends MirrorRequest>(
  node: string,
  request: Request,
  { name }: WantedMirror,
  { ask }: Surroundings,
): Promise<MirrorAnswer[Request["verb"]]> {
  const answer = await ask(node, request)
  if (answer.kind === "error") throw refusal(name, `both nodes must be checked first: ${answer.error}`)
  return answer.value
}

async function holdingOf(node: string, wanted: WantedMirror, around: Surroundings): Promise<Holding> {
  const machine = await answerOf(node, { verb: "machine" }, wanted, around)
  const paths: PathSurvey[] = []
  for (const path of wanted.paths) {
    const found = await answerOf(node, { verb: "path", path }, wanted, around)
    if (found.problem !== undefined) throw refusal(wanted.name, `on ${node}, ${found.problem}`)
    paths.push(found)
  }
  return { node, machine, paths }
}

function totalOf({ paths }: Holding): Pick<PathSurvey, "megabytes" | "entries"> {
  return {
    megabytes: paths.reduce((sum, { megabytes }) => sum + megabytes, 0),
    entries: paths.reduce((sum, { entries }) => sum + entries, 0),
  }
}

/** The node whose files go into the image. */
async function sourceOf(
  holdings: readonly Holding[],
  { name, paths, source }: WantedMirror,
  { self, runsOn, choose }: Surroundings,
): Promise<Holding> {
  const filled = holdings.filter((holding) => totalOf(holding).entries > 0)
  const complete = holdings.filter((holding) => holding.paths.every(({ exists }) => exists))
  const named = holdings.find(({ node }) => node === source)
  const [only] = filled
  if (named !== undefined && only !== undefined && !filled.includes(named))
    throw refusal(name, `${named.node} has no files in ${paths.join(", ")}, but ${only.node} has`)
  const candidates = [filled, complete].find((list) => list.length > 0) ?? holdings
  const own = candidates.find(({ node }) => node === self)
  const plain = named ?? (filled.length < 2 ? (own ?? candidates[0]) : undefined)
  if (plain !== undefined) return plain
  const amounts = filled.map((holding) => `${holding.node} ${totalOf(holding).megabytes} MB`).join(", ")
  const fact = `both nodes have files in ${paths.join(", ")} (${amounts})`
  const nodes = filled.map(({ node }) => node)
  if (choose !== undefined) {
    print(`${fact}. The files of one node are used, and those of the other are set aside.`)
    const chosen = await choose(nodes)
    const holding = filled.find(({ node }) => node === chosen)
    if (holding !== undefined) return holding
  }
  const other = nodes.find((node) => node !== self) ?? ""
  if (own !== undefined && (await runsOn(self)) === true && (await runsOn(other)) === false) {
    print(`note: ${fact}. Those of ${self} are used, because the program runs only there`)
    return own
  }
  throw usageFailure(
    `${fact}: choose the node whose files to use, with ${nodes.map((node) => `--data-from ${node}`).join(" or ")}`,
  )
}

function ownersOf({ paths }: Holding): readonly string[] {
  return ownerEntries(paths.flatMap(({ owners }) => owners))
}

/** A file system stores numbers, so the program could not open its files on a node that has other ones. */
async function refuseOtherOwners(
  source: Holding,
  other: string,
  wanted: WantedMirror,
  around: Surroundings,
): Promise<void> {
  const mismatches = await ownerMismatches(
    ownersOf(source),
    async (owner) => (await answerOf(other, { verb: "id", ...owner }, wanted, around)).id,
    { files: `on ${source.node}`, node: `on ${other}` },
  )
  if (mismatches.length === 0) return
  const lines = mismatches.map(({ text, command }) => `  ${text} (${command})`)
  const advice = `Give them the same numbers on both nodes: see ${ownersManual}`
  throw refusal(wanted.name, [`its files would have other owners on ${other}:`, ...lines, advice].join("\n"))
}

/** In MB. */
function sizeFor(source: Holding, { name, size }: WantedMirror): number {
  const { megabytes, entries } = totalOf(source)
  const data = Math.max(megabytes, Math.ceil(entries / entriesPerMegabyte))
  // The file system's own structures take up to a fifth of a small image.
  const least = Math.ceil(1.25 * data) + 8
  const chosen = size ?? Math.min(Math.max(2 * data, defaultSizeMin), imageSizes.max)
  if (chosen < least) throw refusal(name, `its data needs an image of at least ${least} MB, not ${chosen} MB`)
  return chosen
}

/** The directory exists on no node, because a leftover image must never be taken for the data. */
function freePlace(
  name: string,
  holdings: readonly Holding[],
  { services }: ClusterConfig,
): { readonly images: string; readonly port: number; readonly minor: number } {
  const machines = holdings.map(({ machine }) => machine)
  const mirrors = services.flatMap((service) => mirrorOf(service) ?? [])
  const ports = [
    ...machines.flatMap((machine) => machine.ports),
    ...mirrors.map(({ port }) => port),
    ...services.flatMap((service) => [service.healthPort, ...declaredPorts(service).map(({ port }) => port)]),
  ]
  const minors = [...machines.flatMap((machine) => machine.minors), ...mirrors.map(({ minor }) => minor)]
  const directories = [
    ...machines.flatMap(({ images }) => images.map((entry) => `${imagesParent}/${entry}`)),
    ...mirrors.map(({ images }) => images),
  ]
  const imagesOf = (number: number): string => `${imagesParent}/${name}${number > 1 ? `-${number}` : ""}`
  return {
    images: imagesOf(firstFree(1, (number) => directories.includes(imagesOf(number)))),
    port: firstFree(firstPort, (port) => ports.includes(port)),
    minor: firstFree(firstMinor, (minor) => minors.includes(minor)),
  }
}

function firstFree(from: number, isTaken: (number: number) => boolean): number {
  return isTaken(from) ? firstFree(from + 1, isTaken) : from
}
