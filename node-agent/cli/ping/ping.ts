/** `quorumbeat ping`: measures every link to a node, each direction separately. */

import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { linkThresholds, linkThresholdsOf } from "../../../protocol/configuration/profiles.ts"
import {
  formatSpareLink,
  linksOf,
  sharedSpares,
  spareThresholds,
} from "../../../protocol/configuration/spare-links.ts"
import { datagramBytesMax, pingBytesMin } from "../../../protocol/frames/frame.ts"
import { waitingFor } from "../../host/kernel/waiting/progress.ts"
import { exitStatus, usageFailure } from "../../host/output.ts"
import { agentOption, fetchConfiguration, fetchStatus } from "../agent-client.ts"
import { command } from "../command-line/parse.ts"
import { figuresOf, type LinkFigures } from "./figures.ts"
import { linesOf } from "./screen.ts"
import { longestFrame, runSeries, type Series } from "./series.ts"

/** Limits parallel measurements, so that the agent stays free for other commands. */
const nodesAtOnce = 8

/** The figures of all links to one node. */
export interface Measured {
  readonly node: string
  /** Why there are no figures. */
  readonly refusal: string | undefined
  readonly links: readonly MeasuredLink[]
}

export interface MeasuredLink extends LinkFigures {
  /** Counted from 1. */
  readonly link: number
  readonly from: string
  readonly to: string
  /** Set if larger frames are dropped. */
  readonly longestFrame: number | undefined
}

export const ping = command("ping", {
  summary: "measure the links between this node and others",
  about: `Sends encrypted frames over each link to a node, as the ring does, and shows loss, jitter (standard deviation) and round
trip time. Values that exceed a threshold of [links] in the configuration are flagged. If large frames are lost and small
ones are not, the command finds the largest frame that gets through.`,
  words: ["[NODE]"],
  options: {
    all: { about: "measure the links to all other nodes" },
    count: {
      short: "c",
      value: "COUNT",
      range: [1, 100_000],
      default: "10",
      about: "how many frames to send",
    },
    interval: {
      short: "i",
      value: "SECONDS",
      default: "0.2",
      about: "time between two frames",
    },
    size: {
      value: "BYTES",
      range: [pingBytesMin, datagramBytesMax],
      default: String(datagramBytesMax),
      about: `frame size, ${pingBytesMin} to ${datagramBytesMax}. The ring needs the maximum`,
    },
    ...agentOption,
  },
  json: "lines",
  examples: ["ping a2 -c 100 -i 0.05"],
  exitStatus:
    "0 all links are good; 1 one is not, or a node does not answer; 2 usage error; 3 agent unreachable.",
  async run({ words: [name], values, show }) {
    const runtimeDirectory = values["runtime-dir"]
    const series = {
      runtimeDirectory,
      count: values.count,
      interval: readInterval(values.interval),
      size: values.size,
    }
    if ((name === undefined) === !values.all) throw usageFailure("name one node, or use --all")
    const [{ status }, config] = await Promise.all([
      fetchStatus(runtimeDirectory),
      fetchConfiguration(runtimeDirectory),
    ])
    const self = config.nodes.find(({ id }) => id === status.node.id)
    const others = config.nodes.filter((each) => each !== self)
    const chosen = name === undefined ? others : others.filter((each) => each.name === name)
    if (self === undefined || chosen.length === 0) throw usageFailure(noSuchNode(name, self, others))
    let isGood = true
    for (let from = 0; from < chosen.length; from += nodesAtOnce) {
      const group = chosen.slice(from, from + nodesAtOnce)
      for (const measured of await Promise.all(group.map((node) => measure(config, self, node, series)))) {
        show(measured, () => linesOf(status.node.name, measured, series))
        isGood &&= measured.refusal === undefined && measured.links.every(isGoodLink)
      }
    }
    return isGood ? exitStatus.done : exitStatus.failed
  },
})

/** Returns milliseconds. */
function readInterval(text: string): number {
  const seconds = text.trim() === "" ? Number.NaN : Number(text)
  if (seconds >= 0 && seconds <= 3_600) return 1_000 * seconds
  throw usageFailure(`-i ${text}: expected a number from 0 to 3600`)
}

function noSuchNode(
  name: string | undefined,
  self: NodeConfig | undefined,
  others: readonly NodeConfig[],
): string {
  if (name === undefined) return "the cluster has no other nodes"
  if (name === self?.name) return `${name} is this node; name another one`
  return `there is no node ${name}; the others are ${others.map((each) => each.name).join(", ")}`
}

async function measure(
  config: ClusterConfig,
  self: NodeConfig,
  node: NodeConfig,
  options: Omit<Series, "node">,
): Promise<Measured> {
  const series = { ...options, node: node.id }
  const { links, refusal } = await waitingFor(`the pings to ${node.name}`, () => runSeries(series))
  const measured: MeasuredLink[] = []
  const thresholds = node.site === self.site ? linkThresholdsOf(config) : (config.links ?? linkThresholds)
  for (const [index, samples] of links.entries()) {
    const isSpare = index >= self.links.length
    if (isSpare && sharedSpares(self, node)[index - self.links.length] === undefined) continue
    const figures = figuresOf(samples, isSpare ? spareThresholds(thresholds) : thresholds)
    const isSilent = figures.roundTrip === undefined && !isSpare
    const [from, to] = [self, node].map((each) => addressOf(each, index, self.site === node.site))
    measured.push({
      ...figures,
      link: index + 1,
      from: from ?? "",
      to: to ?? "",
      longestFrame: isSilent
        ? await waitingFor(`the largest frame that reaches ${node.name}`, () => longestFrame(series, index))
        : undefined,
    })
  }
  return { node: node.name, refusal, links: measured }
}

function addressOf(node: NodeConfig, index: number, isSameSite: boolean): string {
  const link = isSameSite ? linksOf(node)[index] : node.wan
  if (link === undefined) return ""
  return "host" in link ? link.host : formatSpareLink(link)
}

function isGoodLink({ there, back }: LinkFigures): boolean {
  return there.verdict === "good" && back.verdict === "good"
}
