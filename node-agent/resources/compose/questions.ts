/**
 * The questions with which `service add --compose` examines and prepares a node, and puts a stack back after
 * a failed first start (SPEC CT9). A node changes only what its own survey has found missing or running.
 */
import { setTimeout as sleep } from "node:timers/promises"
import * as v from "valibot"
import type { ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import { millis } from "../../../protocol/units.ts"
import { outputOf } from "../../host/programs/query.ts"
import type { UnitAnswer } from "../systemd/earlier-units.ts"
import { stacksIn } from "./check.ts"
import { engineNames, projectShape } from "./description.ts"
import { Engine } from "./engine.ts"
import { type EngineSurvey, type StackSurvey, surveyEngines, surveyStack } from "./survey.ts"
import { toolFor, toolWords } from "./tool.ts"

const file = v.pipe(v.string(), v.startsWith("/"))
const place = { file, engine: v.picklist(engineNames) }
const project = v.pipe(v.string(), v.regex(projectShape))
const requestSchema = v.variant("verb", [
  v.object({ verb: v.literal("engines"), file }),
  v.object({ verb: v.literal("survey"), ...place, project: v.optional(project) }),
  v.object({
    verb: v.literal("pull"),
    ...place,
    image: v.string(),
    digest: v.optional(v.pipe(v.string(), v.regex(/^sha256:[0-9a-f]{64}$/))),
  }),
  v.object({ verb: v.literal("volumes"), ...place }),
  v.object({ verb: v.picklist(["note", "look", "restore"]), ...place, project }),
])
export const stackQuestion = v.object({ kind: v.literal("stack"), request: requestSchema })
export type StackRequest = v.InferOutput<typeof requestSchema>

export interface StackAnswer {
  readonly engines: { readonly engines: readonly EngineSurvey[] }
  readonly survey: StackSurvey
  readonly pull: object
  readonly volumes: object
  readonly note: UnitAnswer
  readonly look: UnitAnswer
  readonly restore: UnitAnswer
}

/** In ms. After this time a node answers `isPending`, and the same request continues to wait. */
const answerTime = 5_000
/** In ms. A result that has waited so long was meant for a command that has been interrupted. */
const staleTime = 20_000
const changeTime = millis(3_600_000)

export class StackAnswers {
  readonly #jobs = new Map<string, { readonly result: Promise<object>; doneAt: number }>()
  /** The last one of each file. */
  readonly #surveys = new Map<string, StackSurvey>()
  /** The projects that ran when they were noted, and whether they have been started again. */
  readonly #noted = new Map<string, boolean>()

  /** `managed` are the resources of the active configuration. */
  async answer(request: StackRequest, managed: readonly ResourceConfig[]): Promise<object> {
    const key = JSON.stringify(request)
    for (const [old, { doneAt }] of this.#jobs)
      if (performance.now() > doneAt + staleTime) this.#jobs.delete(old)
    const job = this.#jobs.get(key) ?? { result: this.#carryOut(request, managed), doneAt: Infinity }
    this.#jobs.set(key, job)
    const ended = job.result
      .catch(() => undefined)
      .then(() => (job.doneAt = Math.min(job.doneAt, performance.now())))
    if ((await Promise.race([ended, sleep(answerTime, undefined, { ref: false })])) === undefined)
      return { isPending: true }
    this.#jobs.delete(key)
    return await job.result
  }

  async #carryOut(request: StackRequest, managed: readonly ResourceConfig[]): Promise<object> {
    if (request.verb === "engines") return { engines: await surveyEngines(request.file) }
    const engine = new Engine(request.engine, changeTime)
    const survey = this.#surveys.get(request.file)
    if (request.verb === "survey") {
      const found = await surveyStack(request, managed)
      this.#surveys.set(request.file, found)
      return found
    }
    if (request.verb === "pull") {
      if (!survey?.missingImages.includes(request.image)) throw new Error(`${request.image} is not missing`)
      return await pull(engine, request.image, request.digest)
    }
    if (request.verb === "volumes") {
      for (const { key, name } of survey?.missingVolumes ?? []) {
        const labels = [`project=${survey?.project}`, `volume=${key}`]
        await engine.output(
          "volume",
          "create",
          ...labels.map((each) => `--label=com.docker.compose.${each}`),
          "--",
          name,
        )
      }
      return {}
    }
    const { verb, project } = request
    if (verb !== "look" && stacksIn(managed).some((stack) => stack.project === project))
      throw new Error(`${project} belongs to the cluster`)
    if (verb === "restore") await this.#restore(engine, request.file, project)
    const running = (await engine.containers(project)).filter(({ status }) => status === "running")
    if (verb === "note" && running.length > 0) this.#noted.set(project, false)
    else if (verb === "note") this.#noted.delete(project)
    return { state: running.length > 0 ? "running" : "stopped" } satisfies UnitAnswer
  }

  /** Without the agent's override, so the containers get their restart policies back. */
  async #restore(engine: Engine, file: string, project: string): Promise<void> {
    const isRestored = this.#noted.get(project)
    if (isRestored === undefined) throw new Error(`this agent has not seen ${project} running`)
    if (isRestored) return
    const tool = await toolFor(engine, file)
    const answer = await engine.ask([...toolWords(tool, project), "up", "--no-build", "-d"], tool.directory)
    outputOf({ ...answer, stderr: answer.stderr.trim().split("\n").at(-1) ?? "" })
    this.#noted.set(project, true)
  }
}

/** With `digest`, it gets the image that another node has, even if the tag has moved since. */
async function pull(engine: Engine, image: string, digest: string | undefined): Promise<object> {
  const isPinned = digest === undefined || image.includes("@")
  const reference = isPinned ? image : `${image.replace(/:[^:/]*$/, "")}@${digest}`
  await engine.output("pull", "--quiet", "--", reference)
  if (!isPinned) await engine.output("tag", "--", reference, image)
  return {}
}
