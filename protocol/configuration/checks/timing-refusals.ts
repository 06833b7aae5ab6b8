/**
 * Refuses timings that break a rule (SPEC T, WD1), and names values that work. Raising one timing can break
 * another rule, so each refusal lists all the timings that have to change.
 */
import { inWords } from "../../wording.ts"
import { bounds } from "../bounds.ts"
import type { ProfileName, Timings } from "../cluster.ts"
import { type Draft, timingKeys } from "../keys.ts"
import { endsWithGate, type Kinds, kindNamedBy } from "../kind.ts"
import { fastProfile, predefinedTimings, relaxedMandateTtl } from "../profiles.ts"
import { has, type Key, refuse } from "../schema.ts"
import { formatSpareLink, spareTimings } from "../spare-links.ts"
import { sparesOf } from "./spare-checks.ts"
import { brokenTimingRules, gateLease, leastPass, leastWatchdogSeconds, timingsFrom } from "./timings.ts"

type Field = keyof Timings

interface TimedFile {
  readonly draft: Draft
  readonly profile: ProfileName
  readonly predefined: Timings
  readonly timings: Timings
  readonly isGated: boolean
}

/** A broken rule, which asks for the timing `raises` to be `least` or more. */
interface Shortfall {
  readonly id: string
  readonly keys: readonly string[]
  readonly raises: Field
  readonly least: number
  /** What the timing is too short for, unless that is the other keys. */
  readonly cause?: string
}

export function checkTimings(draft: Draft, kinds: Kinds): void {
  const { profile, wanProfile, services } = draft
  if (profile === undefined) return
  if (isTooLargeForProfile(draft))
    refuse(
      draft.table,
      "profile",
      `found ${largestSite(draft)} nodes at a site, expected at most ${fastProfile.nodes} with the profile fast; use the profile energy [T20]`,
    )
  const predefined = predefinedTimings(profile, wanProfile)
  const timings = timingsFrom(predefined, draft.timings)
  const isGated = services.some(({ resources }) =>
    resources.some((each) => endsWithGate(kindNamedBy(each, kinds))),
  )
  const file = { draft, profile, predefined, timings, isGated }
  const unread = fieldsOf(timings)
    .filter((field) => isWritten(draft, nameOf(field)) && draft.timings?.[field] === undefined)
    .map(nameOf)
  const broken = shortfalls(file, timings).filter(({ keys }) => !keys.some((key) => unread.includes(key)))
  const working = broken.length === 0 ? timings : workingTimings(file)
  for (const shortfall of broken) refuseShortfall(file, shortfall, working)
  if (unread.includes("lease_ms")) return
  const lease = Math.max(timings.lease, working.lease)
  for (const { watchdog } of draft.nodes)
    if (watchdog?.timeout !== undefined && watchdog.timeout < 3 * timings.lease)
      refuse(
        watchdog.table,
        "timeout_s",
        `timeout_s is too short for a ring lease of ${lease} ms. Set it to ${leastWatchdogSeconds(lease)} [WD1]`,
      )
}

function shortfalls({ draft, profile }: TimedFile, timings: Timings): readonly Shortfall[] {
  const nodes = largestSite(draft)
  const found: Shortfall[] = []
  if (timings.pass < leastPass(nodes) && !isTooLargeForProfile(draft))
    found.push({
      id: "T17",
      keys: ["pass_ms"],
      raises: "pass",
      least: leastPass(nodes),
      cause: `a site of ${nodes} nodes`,
    })
  for (const { id, keys, raises, left, right } of brokenTimingRules(timings)) {
    const exact = right(timings).reduce((sum, term) => sum + term) / (left(timings) / timings[raises])
    const step = raises === "mandateTtl" || raises === "voiceTtl" ? 100 : 1
    const usual = raises === "mandateTtl" && profile === "relaxed" ? relaxedMandateTtl : 0
    const least = Math.max(usual, Math.ceil(Math.ceil(exact) / step) * step)
    found.push({ id, keys, raises, least })
  }
  for (const { name } of draft.sites) {
    const members = draft.nodes
      .filter(({ site }) => site === name)
      .map((node) => ({ spares: sparesOf(node) }))
    const slowest = spareTimings(timings, members)
    if (slowest === undefined || timings.lease >= slowest.leaseMin) continue
    const cause = `the speed of the link ${formatSpareLink(slowest.spare)}`
    found.push({ id: "T18", keys: ["lease_ms"], raises: "lease", least: slowest.leaseMin, cause })
  }
  return found
}

/** Only raises timings if their ranges allow it. Otherwise one or all go back to the profile's values. */
function workingTimings(file: TimedFile): Timings {
  const { timings, predefined } = file
  const withOneReset = fieldsOf(timings).map((field) => ({ ...timings, [field]: predefined[field] }))
  return (
    [timings, ...withOneReset].map((start) => raised(file, start)).find(isInRange) ?? raised(file, predefined)
  )
}

/** Ends, because no chain of rules leads back to its start, except T11 with an eighth of the gain. */
function raised(file: TimedFile, timings: Timings): Timings {
  const [first] = shortfalls(file, timings)
  if (first !== undefined) return raised(file, { ...timings, [first.raises]: first.least })
  // `config apply` would refuse a lease that breaks T19.
  const lease = file.isGated ? gateLease(file.profile, timings) : timings.lease
  return lease === timings.lease ? timings : raised(file, { ...timings, lease })
}

function isInRange(timings: Timings): boolean {
  const fields = Object.fromEntries(
    fieldsOf(timings).map((field) => [nameOf(field), numberOf(timings, field)]),
  )
  return Object.values(timingKeys).every((key) => key.read({ path: [], errors: [], fields }) !== undefined)
}

/** Reports at the first key of the rule that the file sets, or at `[timings]` if it sets none. */
function refuseShortfall(file: TimedFile, shortfall: Shortfall, working: Timings): void {
  const { draft, profile, timings, predefined } = file
  const { id, keys, raises } = shortfall
  const overridden = fieldsOf(timings).filter(
    (field) => field !== raises && keys.includes(nameOf(field)) && timings[field] !== predefined[field],
  )
  const cause = shortfall.cause ?? (settings(timings, overridden) || `the profile ${profile}`)
  const blamed = keys.filter((key) => isWritten(draft, key)).slice(0, 1)
  if (blamed.length === 0 && draft.wanProfile === "metro" && raises === "mandateTtl") {
    const advice = 'Use wan_profile = "standard", or a faster profile'
    refuse(draft.table, "wan_profile", `the metro timings are too short for ${cause}. ${advice} [${id}]`)
    return
  }
  const problem = `${nameOf(raises)} is too short for ${cause}`
  refuse(draft.table, ["timings", ...blamed], `${problem}. ${remedy(file, raises, working)} [${id}]`)
}

function remedy({ draft, timings }: TimedFile, short: Field, working: Timings): string {
  const changed = fieldsOf(timings).filter((field) => working[field] !== timings[field])
  const seconds = leastWatchdogSeconds(working.lease)
  const outgrowsWatchdog =
    working.lease > timings.lease &&
    draft.nodes.some(({ watchdog }) => watchdog?.timeout !== undefined && watchdog.timeout < seconds * 1_000)
  const watchdogs = outgrowsWatchdog ? `, and timeout_s = ${seconds} or more for each watchdog` : ""
  const isOnlyChange = changed.every((field) => field === short) && isWritten(draft, nameOf(short))
  return `Set ${isOnlyChange ? `it to ${working[short]}` : `${settings(working, changed)} in [timings]`}${watchdogs}`
}

function settings(timings: Timings, fields: readonly Field[]): string {
  return inWords(fields.map((field) => `${nameOf(field)} = ${numberOf(timings, field)}`))
}

/** The timing in the unit of its key. */
function numberOf(timings: Timings, field: Field): number {
  const key: Key<unknown, unknown> = timingKeys[field]
  return Number(key.value.show?.(timings[field]) ?? timings[field])
}

function fieldsOf(timings: Timings): readonly Field[] {
  return Object.keys(timings) as Field[]
}

function nameOf(field: Field): string {
  return timingKeys[field].name
}

function isWritten({ timings }: Draft, key: string): boolean {
  return timings !== undefined && has(timings.table, key)
}

function isTooLargeForProfile(draft: Draft): boolean {
  return draft.profile === "fast" && largestSite(draft) > fastProfile.nodes
}

/** The number of nodes in the largest ring. Too many nodes have an error of their own. */
function largestSite({ sites, nodes }: Draft): number {
  const sizes = sites.map(({ name }) => nodes.filter((node) => node.site === name).length)
  return Math.min(bounds.nodesPerSite, Math.max(0, ...sizes))
}
