/** The virtual machine's measurements while its clock was adjusted (clock-probe.ts), as text, with a verdict. */
import { profiles } from "../../protocol/configuration/profiles.ts"
import { outlasted, slowdownMax } from "../../protocol/handover.ts"
import { millis } from "../../protocol/units.ts"
import type { Measurement } from "./clock-probe.ts"
import { timeoutSeconds } from "./scenarios.ts"

/** Time in seconds that the probe may need to notice that softdog fired. */
const noticing = 0.2
/** In ms. Timeouts end with a tick of the kernel, and the ticks of an emulated CPU may be late. */
const tickLate = 50

export function clockFigures(lines: readonly string[]): readonly string[] {
  return measurementsIn(lines).map((each) => {
    const [gate, timeout, converted] = [
      each.gate_early_ms,
      each.timeout_early_ms,
      each.converted_early_ms,
    ].map((early) => `${Math.abs(early).toFixed(0)} ms ${early < 0 ? "after" : "before"}`)
    return [
      `${each.adjustment}: slower by ${(each.slowdown_ppm / 10_000).toFixed(2)} %`,
      `the gate closes ${gate} the end of a right`,
      `by its timeout alone ${timeout}, without SPEC Q6 ${converted}`,
      `softdog (${timeoutSeconds} s) fires after ${each.softdog_s.toFixed(2)} s`,
    ].join("; ")
  })
}

export function judgeClocks(lines: readonly string[]): readonly string[] {
  const measured = measurementsIn(lines)
  const latest = outlasted(millis(1_000 * timeoutSeconds), profiles.industrial.rho) / 1_000 + noticing
  const complaints = measured.flatMap((each) => {
    const { adjustment, slowdown_ppm, gate_early_ms, timeout_early_ms, softdog_s } = each
    const isTooFar = slowdown_ppm > slowdownMax * 1e6
    if (adjustment.endsWith("at once")) return isTooFar ? [] : [`${adjustment}: not noticed`]
    return [
      ...(isTooFar ? [`${adjustment}: slower than SPEC Q6 allows for`] : []),
      ...(Math.min(gate_early_ms, timeout_early_ms + tickLate) < 0
        ? [`${adjustment}: the gate was open beyond the right`]
        : []),
      ...(softdog_s > latest ? [`${adjustment}: softdog fired after more than ${latest.toFixed(2)} s`] : []),
    ]
  })
  const isShown = measured.some(({ converted_early_ms }) => converted_early_ms < 0)
  return [
    ...(measured.length === 5 ? [] : [`expected 5 measurements, found ${measured.length}`]),
    ...(isShown ? [] : ["no adjustment was large enough to show what SPEC Q6 is for"]),
    ...complaints,
  ]
}

function measurementsIn(lines: readonly string[]): readonly Measurement[] {
  return lines.flatMap((line) => {
    const [, json] = /VM measured (\{.*\})$/.exec(line.trimEnd()) ?? []
    return json === undefined ? [] : [JSON.parse(json) as Measurement]
  })
}
