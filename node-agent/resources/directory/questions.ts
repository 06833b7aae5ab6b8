/** What commands ask a node about mirrored directories (SPEC LN13). */

import { setTimeout as sleep } from "node:timers/promises"
import * as v from "valibot"
import type { ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import { millis } from "../../../protocol/units.ts"
import { ask, outputOf } from "../../host/programs/query.ts"
import { overlap, pathProblem } from "./description.ts"
import { mountPoint } from "./image.ts"
import { mirrorsIn } from "./mirror-of.ts"
import { uncover } from "./paths.ts"
import {
  idOf,
  type MachineSurvey,
  mountPoints,
  type PathSurvey,
  type Remains,
  remainsOf,
  roomProblem,
  surveyMachine,
  surveyPath,
} from "./survey.ts"

const path = v.pipe(v.string(), v.startsWith("/"))

export const mirrorQuestion = v.object({
  kind: v.literal("mirror"),
  request: v.variant("verb", [
    v.object({ verb: v.literal("machine") }),
    v.object({ verb: v.literal("path"), path }),
    v.object({ verb: v.literal("id"), database: v.picklist(["passwd", "group"]), name: v.string() }),
    v.object({ verb: v.literal("room"), images: path, size: v.number() }),
    v.object({ verb: v.literal("uncover"), path, restoresOriginal: v.boolean() }),
    // Writes the mark if one is given, and reads it.
    v.object({ verb: v.literal("mark"), images: path, mark: v.optional(v.pipe(v.string(), v.uuid())) }),
  ]),
})
export type MirrorRequest = v.InferOutput<typeof mirrorQuestion>["request"]

/** By verb. */
export interface MirrorAnswer {
  readonly machine: MachineSurvey
  readonly path: PathSurvey
  readonly id: { readonly id?: number | undefined }
  readonly room: { readonly problem?: string | undefined }
  /** `isHeld`: a service still has the directory, which is left as it is. */
  readonly uncover: Remains | { readonly isHeld: true }
  readonly mark: { readonly mark: string }
}

/** The work continues, and the same question gets its result. */
export interface Pending {
  readonly isPending: true
}

/** In ms. The asking node waits for 15 s. */
const answerTime = 5_000
/** In ms. A result that was not fetched by then belongs to a command that was interrupted. */
const keptTime = 5_000
const markTime = millis(30_000)

export class MirrorAnswers {
  readonly #running = new Map<string, Promise<object>>()

  /** `managed` are the resources of the active configuration on this node. */
  async answer(request: MirrorRequest, managed: readonly ResourceConfig[]): Promise<object> {
    const key = JSON.stringify(request)
    const work = this.#running.get(key) ?? carryOut(request, managed)
    const forget = (): void => void (this.#running.get(key) === work && this.#running.delete(key))
    this.#running.set(key, work)
    const ended = work.then(
      () => true,
      () => true,
    )
    if (await Promise.race([ended, sleep(answerTime, false, { ref: false })])) return work.finally(forget)
    void ended.then(() => setTimeout(forget, keptTime).unref())
    return { isPending: true } satisfies Pending
  }
}

async function carryOut(request: MirrorRequest, managed: readonly ResourceConfig[]): Promise<object> {
  switch (request.verb) {
    case "machine":
      return surveyMachine()
    case "id":
      return { id: await idOf(request) }
    case "room":
      return { problem: await roomProblem(request.images, request.size) }
    case "path":
      if (isTaken(request.path, managed)) throw new Error(`${request.path} belongs to the cluster`)
      return surveyPath(request.path)
    case "uncover":
      if (isTaken(request.path, managed) || mountPoints().includes(request.path)) return { isHeld: true }
      await uncover(request.path, { restoresOriginal: request.restoresOriginal })
      return remainsOf(request.path)
    case "mark":
      if (!mirrorsIn(managed).some(({ images }) => images === request.images))
        throw new Error(`${request.images} has no image of a service`)
      return { mark: await markIn(mountPoint(request.images), request.mark) }
  }
}

/** Throws for a path that can never be mirrored. */
function isTaken(path: string, managed: readonly ResourceConfig[]): boolean {
  const problem = pathProblem(path)
  if (problem !== undefined) throw new Error(problem)
  return mirrorsIn(managed).some(({ paths }) => paths.some((mirrored) => overlap(path, mirrored)))
}

/** Another process does this, because a frozen mirror blocks whatever touches it. */
async function markIn(mounted: string, mark: string | undefined): Promise<string> {
  if (!mountPoints().includes(mounted)) throw new Error("the mirror is not mounted there")
  const file = `${mounted}/rehearsal-mark`
  if (mark !== undefined)
    outputOf(
      await ask({
        program: ["dd", `of=${file}`, "conv=fsync", "status=none"],
        input: mark,
        timeLimit: markTime,
      }),
    )
  return outputOf(await ask({ program: ["cat", file], timeLimit: markTime }))
}
