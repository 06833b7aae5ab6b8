/** Booleans, durations, netmasks and names, as both Pacemaker and Heartbeat spell them. */

export function truthOf(text: string | undefined): boolean | undefined {
  if (/^(true|yes|y|on|1)$/i.test(text ?? "")) return true
  return /^(false|no|n|off|0)$/i.test(text ?? "") ? false : undefined
}

export function clamp(value: number, min: number, max: number): number {
  return Math.min(Math.max(value, min), max)
}

const units = new Map(
  Object.entries({ us: 0.001, usec: 0.001, ms: 1, msec: 1, "": 1e3, s: 1e3, sec: 1e3 }).concat(
    Object.entries({ m: 60e3, min: 60e3, h: 3_600e3, hr: 3_600e3 }),
  ),
)

/** In milliseconds. Reads `30` (seconds), `500ms`, `2min` and ISO 8601's `PT1M30S`. */
export function durationOf(text: string | undefined): number | undefined {
  const trimmed = text?.trim() ?? ""
  const period = /^P(?=.*\d)(?:(\d+)W)?(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+)S)?)?$/.exec(trimmed)
  if (period !== null)
    return [604_800, 86_400, 3_600, 60, 1].reduce(
      (sum, seconds, index) => sum + Number(period[index + 1] ?? 0) * seconds * 1e3,
      0,
    )
  const [, amount, unit = ""] = /^(\d+(?:\.\d+)?) *([a-z]*)$/i.exec(trimmed) ?? []
  const factor = units.get(unit.toLowerCase())
  return amount === undefined || factor === undefined ? undefined : Math.ceil(Number(amount) * factor)
}

export function wordsOf(text: string | undefined, separator = /\s+/): readonly string[] {
  return (text ?? "").split(separator).filter((word) => word !== "")
}

export function unitOf(type: string): string {
  return /\.(service|target|mount|socket|timer|path|swap|automount)$/.test(type) ? type : `${type}.service`
}

/** Reads `24` and `255.255.255.0`. */
export function prefixOf(mask: string): number | undefined {
  if (/^\d{1,3}$/.test(mask)) return Number(mask)
  if (!/^\d{1,3}(\.\d{1,3}){3}$/.test(mask)) return undefined
  const bits = mask.replaceAll(/\d+\.?/g, (byte) => Number.parseInt(byte, 10).toString(2).padStart(8, "0"))
  return bits.length === 32 ? /^(1*)0*$/.exec(bits)?.[1]?.length : undefined
}
