/**
 * The questions with which a command has another node check a configuration before it is applied (SPEC LC25).
 * A question is one datagram, so the file travels compressed and in parts.
 */

import { deflateRawSync, inflateRawSync } from "node:zlib"
import * as v from "valibot"
import type { ClusterConfig, ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import { viewOf } from "../../../protocol/configuration/scope.ts"
import { reasonOf } from "../../../protocol/result.ts"
import type { NodeId } from "../../../protocol/units.ts"
import { readConfigText, sha256Hex } from "../../host/files/toml-file.ts"
import { StackAnswers, stackQuestion } from "../../resources/compose/questions.ts"
import { MirrorAnswers, mirrorQuestion } from "../../resources/directory/questions.ts"
import { EarlierServers, serverQuestion } from "../../resources/postgresql/adoption/earlier-server.ts"
import { EarlierUnits, type UnitAnswer, unitQuestion } from "../../resources/systemd/earlier-units.ts"
import { disableUnit } from "../../resources/systemd/systemctl.ts"
import { type Checklist, checkMachine, type MachineFinding } from "./check.ts"

const partCharacters = 800
const partsMax = 200
const requestBytesMax = 4 << 20

const index = v.pipe(v.number(), v.integer(), v.minValue(0), v.maxValue(partsMax))
export const preflightQuestions = [
  v.object({ kind: v.literal("preflight"), id: v.string(), part: index, parts: index, text: v.string() }),
  v.object({ kind: v.literal("disable-unit"), unit: v.string() }),
  stackQuestion,
  unitQuestion,
  serverQuestion,
  mirrorQuestion,
] as const
export type PreflightQuestion = v.InferOutput<(typeof preflightQuestions)[number]>

/** `findings` answers the last part. */
export type PreflightAnswer =
  UnitAnswer | { readonly findings?: readonly MachineFinding[] } | { readonly error: string }

const names = v.array(v.string())
const requestSchema = v.object({
  file: v.string(),
  checklist: v.object({
    services: names,
    fences: names,
    checks: v.optional(names),
    watchdog: v.boolean(),
    ports: v.optional(v.boolean()),
    copies: v.optional(v.boolean()),
  }),
})

/** To be asked in this order. */
export function questionsFor(file: string, checklist: Checklist): readonly PreflightQuestion[] {
  const packed = deflateRawSync(JSON.stringify({ file, checklist })).toString("base64")
  const id = sha256Hex(packed).slice(0, 16)
  const parts = Math.ceil(packed.length / partCharacters)
  return Array.from({ length: parts }, (_, part) => {
    const text = packed.slice(part * partCharacters, (part + 1) * partCharacters)
    return { kind: "preflight", id, part, parts, text }
  })
}

export class PreflightAnswers {
  /** The newest request of each asking node. */
  readonly #requests = new Map<NodeId, { readonly id: string; readonly texts: string[] }>()
  readonly #stacks = new StackAnswers()
  readonly #units = new EarlierUnits()
  readonly #servers = new EarlierServers()
  readonly #mirrors = new MirrorAnswers()

  async answer(
    from: NodeId,
    question: PreflightQuestion,
    active: ClusterConfig,
    self: NodeId,
  ): Promise<PreflightAnswer> {
    try {
      if (question.kind === "stack")
        return await this.#stacks.answer(question.request, resourcesOn(active, self))
      if (question.kind === "disable-unit") return await disableOwnUnit(question.unit, active, self)
      if (question.kind === "unit") return await this.#units.answer(question, resourcesOn(active, self))
      if (question.kind === "server") return this.#servers.answer(question, resourcesOn(active, self))
      if (question.kind === "mirror")
        return await this.#mirrors.answer(question.request, resourcesOn(active, self))
      const { id, part, parts, text } = question
      const known = this.#requests.get(from)
      const { texts } = known?.id === id ? known : { texts: [] }
      texts[part] = text
      this.#requests.set(from, { id, texts })
      if (part + 1 < parts) return {}
      const packed = texts.join("")
      if (!sha256Hex(packed).startsWith(id)) return { error: "another command is checking a change" }
      return await check(packed, self)
    } catch (cause) {
      return { error: reasonOf(cause) }
    }
  }
}

async function check(packed: string, own: NodeId): Promise<PreflightAnswer> {
  const json = inflateRawSync(Buffer.from(packed, "base64"), { maxOutputLength: requestBytesMax })
  const { file, checklist } = v.parse(requestSchema, JSON.parse(json.toString()))
  const read = readConfigText(file, sha256Hex)
  if (read.kind === "error") return { error: "this agent cannot read the file" }
  const self = read.value.nodes.find(({ id }) => id === own)
  return { findings: self === undefined ? [] : await checkMachine(read.value, self, checklist) }
}

/** Only a unit that the cluster itself starts on this node. */
async function disableOwnUnit(unit: string, active: ClusterConfig, self: NodeId): Promise<PreflightAnswer> {
  if (!resourcesOn(active, self).some((resource) => "unit" in resource && resource.unit === unit))
    return { error: `${unit} is not a resource of this node yet` }
  await disableUnit(unit)
  return {}
}

function resourcesOn(config: ClusterConfig, node: NodeId): readonly ResourceConfig[] {
  const { services, clones } = viewOf(config, node)
  return [...services, ...clones].flatMap(({ resources }) => resources)
}
