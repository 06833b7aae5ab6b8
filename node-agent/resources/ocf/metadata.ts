/**
 * Reads an OCF agent's `meta-data`: its parameters and recommended timeouts. This finds doubtful parameters
 * before the first start.
 */
import { SaxesParser, type SaxesTagPlain } from "saxes"
import { reasonOf } from "../../../protocol/result.ts"
import { type Millis, millis } from "../../../protocol/units.ts"
import { ask, outputOf } from "../../host/programs/query.ts"
import { canRun } from "../interpreter.ts"
import type { OcfResource } from "./description.ts"

export const ocfRoot = "/usr/lib/ocf"

/** Path of an agent, for example of `ocf:heartbeat:IPaddr2`. */
export function ocfProgram(agent: string, root = ocfRoot): string {
  const [, provider, type] = agent.split(":")
  return `${root}/resource.d/${provider}/${type}`
}

export interface OcfMetadata {
  readonly parameters: ReadonlyMap<string, OcfParameter>
  /** The shortest time limit that the agent recommends, by action. */
  readonly timeouts: ReadonlyMap<string, Millis>
  /** Set by a fence agent whose action `on` must run before a node may use the device (FenceAgentAPI). */
  readonly needsUnfencing: boolean
}

export interface OcfParameter {
  readonly isRequired: boolean
  /** The type as the agent names it: string, integer, boolean, second, ... */
  readonly type: string
  /** The older name of the same parameter. */
  readonly obsoletes?: string | undefined
}

/** Nearly all agents recommend 5 s for `meta-data` itself. */
const metadataTimeout = millis(20_000)

/** Warnings about a resource's agent or parameters. */
export function doubtsIn(config: OcfResource, result: OcfMetadataResult): readonly string[] {
  return result.kind === "failed" ? [`${config.agent}: ${result.reason}`] : doubtsOf(config, result.metadata)
}

export type OcfMetadataResult =
  | { readonly kind: "read"; readonly metadata: OcfMetadata }
  | { readonly kind: "failed"; readonly reason: string }

/** Runs the agent's action `meta-data`, which by the standard changes nothing. */
export async function readOcfMetadata(agent: string, root = ocfRoot): Promise<OcfMetadataResult> {
  const program = ocfProgram(agent, root)
  if (!canRun(program)) return { kind: "failed", reason: `${program} is missing or not executable` }
  const environment = { OCF_ROOT: ocfRoot }
  return await ask({ program: [program, "meta-data"], environment, timeLimit: metadataTimeout })
    .then(outputOf)
    .then(parseOcfMetadata, (cause) => ({ kind: "failed", reason: `meta-data: ${reasonOf(cause)}` }))
}

export function parseOcfMetadata(xml: string): OcfMetadataResult {
  const parameters = new Map<string, OcfParameter>()
  const timeouts = new Map<string, Millis>()
  let failure: string | undefined
  let parameter: SaxesTagPlain | undefined
  let needsUnfencing = false
  const parser = new SaxesParser()
  parser.on("error", (cause) => {
    failure ??= cause.message
  })
  parser.on("opentag", (tag) => {
    const { name } = tag.attributes
    if (tag.name === "parameter") parameter = tag
    if (tag.name === "content" && parameter?.attributes.name !== undefined)
      parameters.set(parameter.attributes.name, {
        isRequired:
          parameter.attributes.required === "1" &&
          !tag.attributes.default &&
          parameter.attributes.deprecated !== "1",
        obsoletes: parameter.attributes.obsoletes,
        type: tag.attributes.type ?? "string",
      })
    if (tag.name === "action" && name !== undefined && !timeouts.has(name))
      timeouts.set(name, durationOf(tag.attributes.timeout ?? ""))
    if (tag.name === "action" && name === "on")
      needsUnfencing = ["automatic", "required", "on_target"].some((key) => tag.attributes[key] === "1")
  })
  parser.write(xml).close()
  if (failure !== undefined) return { kind: "failed", reason: `meta-data: ${failure}` }
  if (timeouts.size === 0) return { kind: "failed", reason: "meta-data: names no actions" }
  return { kind: "read", metadata: { parameters, timeouts, needsUnfencing } }
}

/** Unknown parameters, missing required ones, and values of the wrong form. All shell agents can trace. */
export function doubtsOf({ agent, parameters }: OcfResource, metadata: OcfMetadata): readonly string[] {
  const known = [...metadata.parameters.keys()].sort().join(", ")
  const unknown = Object.keys(parameters).filter(
    (name) => !metadata.parameters.has(name) && !/^trace_(ra|file|dir)$/.test(name),
  )
  const surplus =
    unknown.length === 0 ? [] : [`${agent}: no parameter ${unknown.join(", ")}; there are ${known}`]
  const missing = missingParameters(metadata, Object.keys(parameters)).map(
    (name) => `${agent}: parameter ${name} is required`,
  )
  const malformed = Object.entries(parameters).flatMap(([name, value]) => {
    const expected = expectedForm(metadata.parameters.get(name)?.type ?? "", value)
    return expected === undefined ? [] : [`${agent}: parameter ${name} must be ${expected}`]
  })
  return [...surplus, ...missing, ...malformed]
}

export function missingParameters({ parameters }: OcfMetadata, given: readonly string[]): readonly string[] {
  return [...parameters].flatMap(([name, { isRequired, obsoletes = name }]) =>
    isRequired && !given.includes(name) && !given.includes(obsoletes) ? name : [],
  )
}

const booleans = ["true", "false", "yes", "no", "on", "off", "1", "0"]

/**
 * Returns the expected form, or `undefined` if the value has it. Types other than integer and boolean accept
 * any text.
 */
function expectedForm(type: string, value: string): string | undefined {
  if (type === "integer" && !/^-?\d+$/.test(value)) return "a whole number"
  if (type === "boolean" && !booleans.includes(value.toLowerCase())) return "true or false"
  return undefined
}

/** Reads `20s`, `20`, `500ms`, `1m`, `1min` or `1h`. Returns 0 for any other text. */
function durationOf(text: string): Millis {
  const [, amount = "0", unit = "s"] = /^(\d+)(ms|s|m|min|h)?$/.exec(text) ?? []
  const factor = { ms: 1, m: 60_000, min: 60_000, h: 3_600_000 }[unit] ?? 1_000
  return millis(Number(amount) * factor)
}
