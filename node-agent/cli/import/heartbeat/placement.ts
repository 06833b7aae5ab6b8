/** What moves all resource groups alike: `auto_failback`, and the ping nodes of ipfail. */
import { bounds } from "../../../../protocol/configuration/bounds.ts"
import { inputFailure, Names, notNeeded, type Table, withoutReview } from "../draft.ts"
import { isPingTarget, pingKeys } from "../ping.ts"
import { clamp, truthOf } from "../values.ts"
import type { Directive, HaCf } from "./ha-cf.ts"

export interface Placement {
  readonly checks: readonly Table[]
  /** For each service. */
  readonly keys: Table
}

/** `deadtime` is in ms. */
export function placementOf(haCf: HaCf, deadtime: number): Placement {
  const failback = failbackOf(haCf.setting("auto_failback", "nice_failback"))
  for (const directive of haCf.all("auto_failback", "nice_failback"))
    if (failbackOf(directive) !== failback) haCf.note(directive, "lost", "another line contradicts it")
    else haCf.note(directive, "kept", failback === "off" ? "no failback" : "`failback_after_s`")
  const checks = checksOf(haCf, failback, deadtime)
  const prefer = checks.length === 0 ? undefined : checks.map(({ name }) => name)
  return { checks, keys: { failback_after_s: failback === "off" ? undefined : 1, prefer } }
}

type Failback = "on" | "off" | "legacy"

function failbackOf(directive: Directive | undefined): Failback {
  if (directive === undefined || directive.values[0]?.toLowerCase() === "legacy") return "legacy"
  const isOn = truthOf(directive.values[0])
  if (isOn === undefined) throw inputFailure(directive, `expected on or off after ${directive.keyword}`)
  if (directive.keyword === "nice_failback") return isOn ? "off" : "legacy"
  return isOn ? "on" : "off"
}

/** Seconds that a ping waits for its answer. */
const pingWait = 2

function checksOf(haCf: HaCf, failback: Failback, deadtime: number): readonly Table[] {
  const pings = haCf.all("ping", "ping6", "ping_group")
  const ipfail = haCf.all("respawn").filter(({ values }) => /(^|\/)ipfail$/.test(values[1] ?? ""))
  if (pings.length === 0 || ipfail.length === 0) {
    haCf.note([...pings, ...ipfail], "lost", notNeeded("only ping nodes together with ipfail move resources"))
    return []
  }
  if (failback === "legacy") {
    haCf.note(
      [...pings, ...ipfail],
      "lost",
      "ipfail does not run unless auto_failback is on or off; set that to get a check",
    )
    return []
  }
  const deadping = haCf.duration("deadping") ?? deadtime
  const names = new Names()
  const checks = new Map<string, Table>()
  for (const directive of pings) {
    const { keyword, values, source } = directive
    for (const hosts of keyword === "ping_group" ? [values.slice(1)] : values.map((host) => [host])) {
      const known = checks.get(hosts.join())
      if (known !== undefined) haCf.note(directive, "kept", `[[check]] ${known.name}`)
      else if (source !== pings[0]?.source)
        haCf.note(directive, "lost", "all nodes ping the hosts of the first file")
      else if (
        hosts.length === 0 ||
        !hosts.every(isPingTarget) ||
        Math.max(hosts.length, checks.size + 1) > bounds.checks
      )
        haCf.note(directive, "refused", `expected 1 to ${bounds.checks} addresses or host names`)
      else {
        const name = names.take(`ping-${keyword === "ping_group" ? values[0] : hosts[0]}`)
        // A failing run waits for each host. The first one may begin just before the outage.
        const interval = hosts.length * pingWait * 1_000
        const fall = clamp(Math.ceil(deadping / interval) + 1, 1, 1_000)
        checks.set(hosts.join(), {
          name,
          ...pingKeys({ hosts, seconds: pingWait }),
          interval_ms: interval,
          fall,
          rise: 1,
        })
        haCf.note(directive, "kept", `[[check]] ${name}`)
      }
    }
  }
  if (checks.size === 0) return []
  haCf.note(
    haCf.all("deadping"),
    "changed",
    withoutReview("`fall` of the checks, which wait a few seconds longer"),
  )
  if (failback === "on")
    haCf.note(ipfail, "changed", "there is no failback while a ping node answers neither node")
  if (checks.size === 1) haCf.note(ipfail, "kept", "`prefer` in each service")
  else
    haCf.note(
      ipfail,
      "changed",
      "ipfail counted the ping nodes that answer; in `prefer`, an earlier one outweighs all later ones",
    )
  return [...checks.values()]
}
