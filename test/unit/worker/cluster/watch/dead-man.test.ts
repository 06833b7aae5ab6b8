/** SPEC A2: the alarm that notices silent sites although heartbeats store nothing. */
import { expect, test } from "vitest"
import { registrationOf } from "../../../../../protocol/configuration/registration.ts"
import { siteId, type WallTime, wallTime } from "../../../../../protocol/units.ts"
import {
  deadManAt,
  forOtherWork,
  heardBefore,
  isDeadMan,
} from "../../../../../worker/cluster/watch/dead-man.ts"
import {
  checkSilence,
  recalled,
  type SiteWatch,
  type Watch,
} from "../../../../../worker/cluster/watch/sites.ts"
import {
  parseConfiguration,
  type WitnessConfiguration,
} from "../../../../../worker/portable/arbiter/configuration.ts"
import { configOf } from "../../../../support/layouts.ts"

function registered(): WitnessConfiguration {
  const parsed = parseConfiguration(JSON.stringify(registrationOf(configOf("2x2"))))
  if (parsed.kind === "error") throw new Error(parsed.error.detail)
  return parsed.value
}

const configuration = registered()
const deadMan = configuration.dead_man_ms
const start = Date.UTC(2040, 0, 1)

function heardAt(north: number, south: number): Watch {
  const site = (at: number): SiteWatch => ({
    kind: "heard",
    at: wallTime(at),
    speaker: 1,
    speakerAt: wallTime(at),
  })
  return { sites: { [siteId("north")]: site(north), [siteId("south")]: site(south) }, nodes: {} }
}

test("heartbeats every 30 s set the alarm once in dead_man_ms at most, and it never fires", () => {
  let armed: WallTime | undefined
  let settings = 0
  for (let at = start + 123; at < start + 86_400_000; at += 30_017) {
    expect(armed === undefined || armed >= at, "the alarm has not fired").toBe(true)
    const due = deadManAt(heardAt(at, at), configuration, armed, wallTime(at))
    if (due !== armed) settings += 1
    armed = due
  }
  expect(settings).toBeLessThanOrEqual(86_400_000 / deadMan)
})

test("[A2] whatever the last post was, the alarm fires between one and two periods after it", () => {
  let armed: WallTime | undefined
  for (let at = start; at < start + 600_000; at += 7_000) {
    armed = deadManAt(heardAt(at, at), configuration, armed, wallTime(at))
    expect((armed ?? 0) - at).toBeGreaterThanOrEqual(deadMan)
    expect((armed ?? 0) - at).toBeLessThanOrEqual(2 * deadMan + 1_000)
  }
})

test("[A2] an object that remembers nothing knows by the alarm that all sites are silent", () => {
  const stored = recalled(heardAt(start, start))
  const rangAt = wallTime(start + 3_600_000)
  const { events } = checkSilence(heardBefore(stored, rangAt, configuration), configuration, rangAt)
  expect(events.map(({ kind, subject }) => `${kind} ${subject}`)).toEqual([
    "site-silent north",
    "site-silent south",
  ])
})

test("[A2] an alarm for other work proves nothing: the object waits for another period", () => {
  const rangAt = forOtherWork(wallTime(start + 3_600_000))
  expect(isDeadMan(rangAt)).toBe(false)
  const stored = recalled(heardAt(start, start))
  const { events, watch } = checkSilence(heardBefore(stored, rangAt, configuration), configuration, rangAt)
  expect(events).toEqual([])
  const due = deadManAt(watch, configuration, undefined, rangAt) ?? wallTime(0)
  expect(due - rangAt).toBeGreaterThanOrEqual(deadMan)
  expect(due - rangAt).toBeLessThan(deadMan + 1_000)
  expect(checkSilence(recalled(watch), configuration, due).events).toHaveLength(2)
})

test("an object that has just woken leaves the alarm as it is, and sets a lost one", () => {
  const stored = recalled(heardAt(start, start))
  const now = wallTime(start + 3_600_000)
  const armed = wallTime(now + 17_000)
  expect(deadManAt(stored, configuration, armed, now)).toBe(armed)
  expect(deadManAt(stored, configuration, undefined, now)).toBe(now + deadMan)
})

test("there is nothing to wait for when all sites are silent, or none was ever heard", () => {
  const { watch } = checkSilence(heardAt(start, start), configuration, wallTime(start + deadMan))
  expect(deadManAt(watch, configuration, undefined, wallTime(start + deadMan))).toBeUndefined()
  expect(deadManAt({ sites: {}, nodes: {} }, configuration, undefined, wallTime(start))).toBeUndefined()
})
