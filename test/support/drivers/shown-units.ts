/** A mock of `systemctl show`. */
import type { Systemctl, Unit } from "../../../node-agent/resources/systemd/systemctl.ts"

export type ShownUnits = Readonly<Record<string, Partial<Unit>>>

/** Units are loaded and inactive, unless `units` says otherwise. */
export function showing(units: ShownUnits): Systemctl {
  const block = (Id: string): string =>
    Object.entries({ Id, LoadState: "loaded", ActiveState: "inactive", ...units[Id] })
      .map(([key, value]) => `${key}=${value}\n`)
      .join("")
  return async (...words) =>
    words
      .slice(words.indexOf("--") + 1)
      .map(block)
      .join("\n")
}
