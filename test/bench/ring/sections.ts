/** The ring as it grows, under full load and under a flood: real processes in network namespaces of one machine. */
import type { ProfileName } from "../../../protocol/configuration/cluster.ts"
import { profiles } from "../../../protocol/configuration/profiles.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { isOnPath, mayCreateNamespaces } from "../../support/needs.ts"
import { countOption, listOption, type Option } from "../options.ts"
import { whySkipped } from "../peers.ts"
import type { Section } from "../section.ts"
import { hostile } from "./hostile.ts"
import { type Bench, corosyncSizes, quorumbeatSizes } from "./sizes.ts"
import { stress } from "./stress.ts"
import { threeSites } from "./three-sites.ts"
import { virtualSizes } from "./virtual.ts"

const parts: Readonly<Record<string, (bench: Bench) => Promise<void>>> = {
  sizes: quorumbeatSizes,
  async corosync(bench) {
    const skipped = whySkipped("Corosync")
    if (skipped === undefined) await corosyncSizes(bench)
    else bench.say(`\n${skipped}`)
  },
  virtual: virtualSizes,
  sites: threeSites,
}

const defaults = {
  parts: "sizes,corosync",
  sizes: "3,8,16,30",
  profiles: "industrial,energy",
  minutes: "10",
  seconds: "5",
  rate: "100000",
}
const profileNames = Object.keys(profiles)

const profilesOption = listOption(`any of ${profileNames.join(", ")} (${defaults.profiles})`, profileNames)
const sizesOption: Option = {
  value: "LIST",
  about: `numbers of nodes (${defaults.sizes})`,
  problemOf: (text) =>
    text.split(",").every((size) => /^\d+$/.test(size) && Number(size) >= 2 && Number(size) <= 30)
      ? undefined
      : `needs numbers from 2 to 30, not "${text}"`,
}

const durationOption = (about: string): Option => ({
  value: "N",
  about,
  problemOf: (text) => (Number(text) > 0 ? undefined : `needs a number above 0, not "${text}"`),
})

export const ringSections: readonly Section[] = [
  {
    name: "ring",
    title: "rings of several sizes: kill -9 until the new membership, CPU and packets, beside Corosync",
    repeats: 7,
    options: {
      sizes: sizesOption,
      profiles: profilesOption,
      parts: listOption(
        `any of sizes, corosync, virtual (simulated), sites (three of ten nodes) (${defaults.parts})`,
        Object.keys(parts),
      ),
    },
    measure: (section) =>
      measuring(async (bench) => {
        for (const name of (section.options.parts ?? defaults.parts).split(",")) await parts[name]?.(bench)
      })(section),
  },
  {
    name: "stress",
    title:
      "a ring under stress-ng: changes of membership, expired leases, a closed gate and the largest lateness",
    options: {
      sizes: sizesOption,
      profiles: profilesOption,
      minutes: durationOption(`duration for each size and profile (${defaults.minutes})`),
    },
    measure: measuring((bench) => {
      if (!isOnPath("stress-ng")) throw new Error("needs stress-ng")
      return stress(bench)
    }),
  },
  {
    name: "hostile",
    title: "a flood of each kind of invalid datagram: what it costs, and whether the ring keeps its lease",
    options: {
      profiles: profilesOption,
      seconds: durationOption(`duration of each kind (${defaults.seconds})`),
      rate: countOption(`datagrams a second (${defaults.rate})`),
    },
    measure: measuring(hostile),
  },
]

/** A ring that fails is reported at once, and fails the section after the others have run. */
function measuring(work: (bench: Bench) => Promise<void>): Section["measure"] {
  return async ({ workplace, repeats, options, say }) => {
    if (!mayCreateNamespaces()) throw new Error("needs root")
    const values = { ...defaults, ...options }
    const failed: string[] = []
    await work({
      ...{ workplace, repeats, say },
      sizes: values.sizes.split(",").map(Number),
      profiles: values.profiles.split(",") as readonly ProfileName[],
      areProfilesChosen: options.profiles !== undefined,
      ...{ minutes: Number(values.minutes), seconds: Number(values.seconds), rate: Number(values.rate) },
      fail(what, cause) {
        failed.push(what)
        say(`  ${what}: FAILED: ${reasonOf(cause)}`)
      },
    })
    if (failed.length > 0) throw new Error(`could not measure ${failed.join("; ")}`)
  }
}
