/** Takes a cluster through a course, under the eyes of the checks. */
import { setTimeout as sleep } from "node:timers/promises"
import { createRandom } from "../../node-agent/core/step/random.ts"
import { now } from "../support/cluster/waiting.ts"
import { checks, steps } from "./catalogue.ts"
import { type Check, Finding } from "./check.ts"
import { type Course, named, type Round } from "./course.ts"
import type { Scene } from "./scene.ts"
import type { Action } from "./step.ts"

/** Time in ms between two calls of `watch`. */
const watchPause = 250

/** Rejects at the first finding. The caller then has to end the process, because a step may still be running. */
export async function runCourse(scene: Scene, { rounds }: Course): Promise<void> {
  const all = checks.map((checkOf) => checkOf(scene))
  for (const { begin } of all) await begin?.()
  let isOver = false
  const watching = all.map(async ({ watch }) => {
    while (watch !== undefined && !isOver) {
      await sleep(watchPause)
      await watch()
    }
  })
  const stepping = async (): Promise<void> => {
    for (const round of rounds) await Promise.all([runRound(scene, round, all), sleep(round.lasts ?? 0)])
    if (rounds.at(-1)?.haste !== undefined) for (const { repaired } of all) await repaired?.()
    await endAll(scene, all)
    isOver = true
  }
  await Promise.all([stepping(), ...watching])
}

/** One finding must not hide the other results of a long course. Rejects with the first. */
async function endAll(scene: Scene, all: readonly Check[]): Promise<void> {
  const failures: unknown[] = []
  for (const { end } of all) {
    try {
      await end?.()
    } catch (cause) {
      if (failures.length > 0) scene.say(`  also failed: ${cause}`)
      failures.push(cause)
    }
  }
  if (failures.length > 0) throw failures[0]
}

async function runRound(scene: Scene, round: Round, all: readonly Check[]): Promise<void> {
  const { turns, haste } = round
  for (const { step, seed, pause } of turns) {
    const chosenAt = now()
    const action = await named(steps, step).choose(scene, createRandom(seed))
    if (action === undefined) continue
    await take(scene, action, chosenAt, all)
    await sleep(pause)
    if (action.endsRound === true) break
  }
  for (const { beforeRepair } of all) await beforeRepair?.(round)
  scene.say("everything is repaired")
  await scene.pdu.exclusively(() => scene.cluster.heal())
  for (const { undo } of scene.inEffect.toReversed()) await undo?.()
  scene.inEffect.length = 0
  if (haste !== undefined) await sleep(haste)
  else for (const { repaired } of all) await repaired?.()
}

async function take(scene: Scene, action: Action, chosenAt: number, all: readonly Check[]): Promise<void> {
  for (const { before } of all) await before?.(action)
  scene.say(action.text)
  scene.inEffect.push(action)
  try {
    await action.run()
  } catch (cause) {
    if (cause instanceof Finding || !scene.pdu.hasFencedSince(chosenAt)) throw cause
    scene.say(`  the step ends early, after a node was fenced: ${cause}`)
  }
  for (const { after } of all) await after?.(action)
  const sequel = action.sequel?.()
  if (sequel !== undefined) await take(scene, sequel, now(), all)
}
