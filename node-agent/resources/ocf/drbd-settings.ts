/** Finds settings with which DRBD would make its own decisions, or acknowledge a write too early. */
import { realpathSync } from "node:fs"
import { basename } from "node:path"
import { reasonOf, tryOr } from "../../../protocol/result.ts"
import { readOptional } from "../../host/kernel/optional-files.ts"
import { type Configured, configurationOf, disksOf } from "../drbd/commands.ts"
import type { MachineCheck } from "../resource.ts"
import type { OcfResource } from "./description.ts"

export interface WrongSetting {
  readonly text: string
  /** It comes from the section `common`, which release 0.4.0 did not read. */
  readonly isCommon: boolean
  /** The agent connects with a safe value instead. */
  readonly isOverridden: boolean
}

export function configuredOf({ parameters }: OcfResource): Configured {
  return { name: parameters.drbd_resource ?? "", file: parameters.drbdconf ?? "/etc/drbd.conf" }
}

/** The options that the cluster decides, with the one value that may be written out. */
const decided: Readonly<Record<string, string | undefined>> = {
  protocol: "C",
  "allow-two-primaries": "no",
  "after-sb-0pri": "disconnect",
  "after-sb-1pri": "disconnect",
  "after-sb-2pri": "disconnect",
  "fence-peer": undefined,
}

/** `dump` is the output of `drbdadm dump`. A resource's own value overrides that of `common`. */
export function wrongSettings(dump: string): readonly WrongSetting[] {
  const text = dump.replace(/^\s*#.*/gm, "")
  const start = Math.max(text.search(/^resource\s/m), 0)
  const valuesOf = (option: string): { readonly values: readonly string[]; readonly isCommon: boolean } => {
    const pattern = new RegExp(`(?<=^|[\\s{;])${option}(?:\\s+("[^"]*"|[^;\\s]+))?\\s*;`, "g")
    const valuesIn = (part: string): string[] =>
      [...part.matchAll(pattern)].map(([, value]) => value ?? "yes")
    const own = valuesIn(text.slice(start))
    return { values: own.length > 0 ? own : valuesIn(text.slice(0, start)), isCommon: own.length === 0 }
  }
  const { values: policies } = valuesOf("fencing")
  const isFenced = policies.length > 0 && policies.every((each) => each === "resource-and-stonith")
  const unfenced = 'expected "fencing resource-and-stonith;" in section disk, so that no write is lost'
  const others = Object.entries(decided).flatMap(([option, allowed]) => {
    const { values, isCommon } = valuesOf(option)
    const place = isCommon ? " from the section common" : ""
    return values
      .filter((value) => value !== allowed)
      .map((value) => `remove "${option} ${value};"${place}: the cluster decides that`)
      .map((text) => ({ text, isCommon, isOverridden: allowed !== undefined }))
  })
  return [...(isFenced ? [] : [{ text: unfenced, isCommon: false, isOverridden: false }]), ...others]
}

/** The disks whose cache loses completed writes in a power cut. A disk that does not say counts as one. */
export function volatileDisks(disks: readonly string[]): readonly string[] {
  return disks.filter((disk) => {
    const device = `/sys/class/block/${basename(tryOr(() => realpathSync(disk), disk))}`
    // A partition has the queue of its disk.
    const mode = readOptional(`${device}/queue/write_cache`) ?? readOptional(`${device}/../queue/write_cache`)
    return mode?.trim() !== "write through"
  })
}

export const cacheAdvice = "Turn the disk's write cache off, for example with hdparm -W0 at each boot."

export function cacheText(disks: readonly string[]): string {
  return `${disks.join(", ")} has a volatile write cache, so after a power cut of both nodes only the last primary can take over`
}

/** For `config check --resources`. */
export async function checkDrbd(config: OcfResource): Promise<MachineCheck> {
  const resource = configuredOf(config)
  try {
    const wrong = wrongSettings(await configurationOf(resource, config.monitorTimeout))
    const cached = volatileDisks(await disksOf(resource, config.monitorTimeout).catch(() => []))
    return {
      problems: wrong.map(({ text }) => text),
      warnings: cached.length === 0 ? [] : [`${cacheText(cached)}. ${cacheAdvice}`],
    }
  } catch (cause) {
    return { problems: [`the DRBD configuration cannot be read: ${reasonOf(cause)}`], warnings: [] }
  }
}
