import { gateFaultText } from "../../core/step/obstacle.ts"
import type { StatusAnswer } from "../../status/report/answer.ts"
import { testText } from "../../status/verdict/watchdogs.ts"
import { paint } from "../colour.ts"

export function hostLines({ status, host, age_ms }: StatusAnswer): readonly string[] {
  const { foreign_datagrams: foreign, oversized_datagrams: oversized, shed_datagrams: shed } = host
  const drops = Object.entries({ ...status.dropped_datagrams, foreign, oversized, shed }).flatMap(
    ([reason, count]) => (count > 0 ? [`${reason} ${count}`] : []),
  )
  return [
    `host           ${host.scheduling}, lateness ${host.lateness_ms} ms (worst ${host.lateness_worst_ms}), ` +
      `control started ${host.control_starts} times, status ${age_ms} ms old`,
    ...clockLines(host.clock),
    ...host.realtime.map(realtimeLine),
    ...host.sockets.map(socketLine),
    ...(host.spare_links ?? []).map(spareLine),
    ...gateLines(host.gate),
    ...(host.watchdog === undefined ? [] : [watchdogLine(host.watchdog)]),
    ...(drops.length === 0 ? [] : [`dropped        ${drops.join(", ")}`]),
  ]
}

function clockLines(clock: StatusAnswer["host"]["clock"]): readonly string[] {
  if (clock === undefined) return []
  const lead = "clock".padEnd(15)
  return clock.rights === "raw"
    ? [`${lead}leases use the raw clock; the services' clock differs by ${clock.adjustment_ppm} ppm`]
    : [`${lead}LEASES USE A CLOCK THAT TIME DAEMONS ADJUST, because the C library cannot be called`]
}

function realtimeLine({ item, asked, got, reason }: StatusAnswer["host"]["realtime"][number]): string {
  const lead = "real time".padEnd(15)
  return reason === "" ? `${lead}${item}: ${got}` : `${lead}${item}: ${got}, requested ${asked} (${reason})`
}

function socketLine({
  link,
  address,
  open,
  missing,
  options,
}: StatusAnswer["host"]["sockets"][number]): string {
  const words = options.map(({ option, asked, got, reason }) =>
    reason === "" ? `${option} ${got}` : `${option} ${got}, requested ${asked} (${reason})`,
  )
  if (open && missing > 0) words.push(`${missing} peers without their own socket`)
  const name = typeof link === "number" ? link + 1 : link
  return `${`socket ${name}`.padEnd(15)}${[open ? address : `${address} ${paint("bad", "NOT OPEN")}`, ...words].join("; ")}`
}

function spareLine({
  link,
  address,
  reason,
}: NonNullable<StatusAnswer["host"]["spare_links"]>[number]): string {
  return `${`link ${link + 1}`.padEnd(15)}${address}${reason === "" ? "" : ` ${paint("bad", "NOT OPEN")}: ${reason}`}`
}

function gateLines(gate: StatusAnswer["host"]["gate"]): readonly string[] {
  const lead = "gate".padEnd(15)
  switch (gate.kind) {
    case "none":
      return []
    case "ready":
      return [`${lead}ready${gate.owned ? "" : ", other processes can change its tables"}`]
    case "missing":
      return [
        `${lead}${paint("bad", "MISSING")} (${gateFaultText(gate)}): services with ${gate.blocks ? "a virtual IP or a gated port" : 'proof "gate"'} cannot run here`,
      ]
  }
}

function watchdogLine(watchdog: NonNullable<StatusAnswer["host"]["watchdog"]>): string {
  const { device, state, kind, identity, timeout_s, nowayout, caused_last_boot, reason, backup, test } =
    watchdog
  const words = [
    `${device} ${state === "failed" ? paint("bad", "FAILED") : state}`,
    ...(identity === "" ? [] : [`${identity} (${kind})`]),
    ...(timeout_s === undefined ? [] : [`timeout ${timeout_s} s`]),
    ...(backup === undefined ? [] : [backup.device ? "softdog as backup" : `no backup (${backup.reason})`]),
    ...(test === undefined ? [] : [testText(test)]),
    ...(nowayout ? ["nowayout: stopping the agent resets the machine"] : []),
    ...(caused_last_boot ? ["it caused the last reset"] : []),
    ...(reason === "" ? [] : [reason]),
  ]
  return `watchdog       ${words.join(", ")}`
}
