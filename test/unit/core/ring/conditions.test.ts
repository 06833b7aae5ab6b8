/** SPEC A15: reports about a node's configuration and clock. */
import { describe, expect, test } from "vitest"
import { step } from "../../../../node-agent/core/node.ts"
import { setPeer } from "../../../../node-agent/core/ring/peers.ts"
import type { ClockRates } from "../../../../node-agent/core/step/events.ts"
import { statusOf } from "../../../../node-agent/status/report/status.ts"
import type { ClockSource, HealthEntry } from "../../../../protocol/frames/health.ts"
import { millis, nodeId, wallTime } from "../../../../protocol/units.ts"
import { oneSite } from "../../../support/config-builder.ts"
import { configOf } from "../../../support/layouts.ts"
import { at, nodeInView, type TestNode } from "../node-builder.ts"

const plain = configOf("1x3", oneSite(3))
const otherChecksum = "00000000"

type About = "clock" | "clock-adjusted" | "clock-rate" | "configuration" | "lease-file" | "state-file"

/** A node in a membership of three. It has checked its conditions every two seconds since 1000. */
class Watched {
  readonly node: TestNode
  clocks: ClockRates | undefined
  readonly #about: string
  #now = 1000
  #reported = 0

  constructor(about: About, config = plain) {
    this.#about = about
    this.node = nodeInView(config, [1, 2, 3])
    for (const id of [2, 3]) this.member(id, this.node.health.configChecksum)
  }

  member(id: number, configChecksum: string): void {
    setPeer(this.node, nodeId(id), { health: { ...this.node.health, configChecksum } as HealthEntry })
  }

  /** Returns the reports while the condition stays like this for `seconds`. */
  seconds(seconds: number, clockSource: ClockSource, milliseconds = 0): readonly string[] {
    for (const end = this.#now + seconds * 1_000; this.#now < end;) {
      this.#now += 2_000
      this.node.membership = { kind: "operational", since: at(1000) }
      step(
        this.node,
        {
          kind: "health-sampled",
          cpuLoadPercent: 0,
          memoryPressurePercent: 0,
          clockDeviationMicros: milliseconds * 1_000,
          clockSource,
          lateness: millis(0),
          wall: wallTime(this.#now),
          ...(this.clocks === undefined ? {} : { clocks: this.clocks }),
        },
        at(this.#now),
      )
    }
    const about = this.node.recent.filter(({ kind }) => kind.startsWith(this.#about))
    const fresh = about.slice(this.#reported)
    this.#reported = about.length
    return fresh.map(({ kind, subject, detail }) => `${kind} ${subject}: ${detail}`)
  }
}

describe("[A15] a clock", () => {
  test("is reported after a minute beyond the limit, with its deviation and source", () => {
    const watched = new Watched("clock")
    expect(watched.seconds(58, "ntp", 51)).toEqual([])
    expect(watched.seconds(6, "ntp", 51)).toEqual([
      "clock-out-of-bounds n1: 51.0 ms ahead of its source (ntp); limit 50 ms",
    ])
    expect(watched.seconds(600, "ntp", 51), "once").toEqual([])
  })

  test("that is beyond the limit only now and then is not reported", () => {
    const watched = new Watched("clock")
    watched.seconds(120, "ntp")
    for (let current = 0; current < 10; current += 1) {
      expect(watched.seconds(50, "ntp", -80)).toEqual([])
      expect(watched.seconds(10, "ntp", 0)).toEqual([])
    }
  })

  test("is in bounds again after a minute below 0.8 of the limit", () => {
    const watched = new Watched("clock")
    watched.seconds(70, "ptp", -60)
    expect(watched.seconds(300, "ptp", -45), "below the limit, but not by far").toEqual([])
    expect(watched.seconds(50, "ptp", -39)).toEqual([])
    expect(watched.seconds(20, "ptp", -60), "it comes back").toEqual([])
    expect(watched.seconds(66, "ptp", -39).map((text) => text.split(" ")[0])).toEqual(["clock-in-bounds"])
  })

  test("has the limit of the configuration", () => {
    const strict = new Watched("clock", configOf("1x3", { ...oneSite(3), clock: { limit_ms: 1 } }))
    expect(strict.seconds(70, "ptp", 2)[0]).toContain("limit 1 ms")
    const lax = new Watched("clock", configOf("1x3", { ...oneSite(3), clock: { limit_ms: 1_000 } }))
    expect(lax.seconds(70, "ntp", 900)[0]).toMatch(/^clock-in-bounds/)
  })

  test("without sources is reported after five minutes, and one without a time daemon is not judged", () => {
    const watched = new Watched("clock")
    watched.seconds(70, "ntp")
    expect(watched.seconds(290, "unsynchronised")).toEqual([])
    expect(watched.seconds(20, "unsynchronised")[0]).toContain("no source")
    expect(watched.seconds(600, "none"), "the last report stays valid").toEqual([])
    expect(new Watched("clock").seconds(600, "none")).toEqual([])
  })

  test("that is in bounds is reported once after the start, to clear reports from before a restart", () => {
    const watched = new Watched("clock")
    expect(watched.seconds(66, "ntp", 3)).toHaveLength(1)
    expect(watched.seconds(600, "ntp", 3)).toEqual([])
  })
})

describe("[A15] the rate of a clock", () => {
  const problems = ({ node }: Watched) => statusOf(node, at(1_000_000)).clock_problems

  test("that services use is reported immediately when it is slower than [Q6] allows, and after a minute when not", () => {
    const watched = new Watched("clock-adjusted")
    watched.clocks = { slowdownPpm: 100_500, errorPpm: undefined }
    expect(watched.seconds(70, "none")).toEqual(["clock-adjusted-in-bounds n1: "])
    watched.clocks = { slowdownPpm: 160_400, errorPpm: undefined }
    expect(watched.seconds(2, "none")).toEqual(["clock-adjusted-too-far n1: slower by 16.0 %; limit 10.1 %"])
    expect(problems(watched)).toEqual(["the clock was slowed too far"])
    watched.clocks = { slowdownPpm: 0, errorPpm: undefined }
    expect(watched.seconds(58, "none")).toEqual([])
    expect(watched.seconds(6, "none")).toEqual(["clock-adjusted-in-bounds n1: "])
    expect(problems(watched)).toEqual([])
  })

  test("of the hardware is reported beyond half of rho_ppm", () => {
    const watched = new Watched("clock-rate")
    expect(watched.seconds(300, "ntp"), "it is not measured yet").toEqual([])
    watched.clocks = { slowdownPpm: 0, errorPpm: -501 }
    expect(watched.seconds(70, "ntp")).toEqual(["clock-rate-off n1: 501 ppm slow; rho_ppm is 1000"])
    expect(problems(watched)).toEqual(["the hardware clock runs at a wrong rate"])
    watched.clocks = { slowdownPpm: 0, errorPpm: 499 }
    expect(watched.seconds(70, "ntp")).toEqual(["clock-rate-right n1: "])
    expect(problems(watched)).toEqual([])
  })
})

describe("[A15] a configuration", () => {
  test("of a minority of the members is reported by these members, once it has lasted", () => {
    const odd = new Watched("configuration")
    for (const id of [2, 3]) odd.member(id, otherChecksum)
    expect(odd.seconds(8, "none")).toEqual([])
    expect(odd.seconds(6, "none")[0]).toMatch(
      /^configuration-mismatch n1: version 1, [0-9a-f]{8}: services are left unchanged/,
    )
    for (const id of [2, 3]) odd.member(id, odd.node.health.configChecksum)
    expect(odd.seconds(8, "none")).toEqual([])
    expect(odd.seconds(6, "none")[0]).toMatch(/^configuration-agreed n1/)
  })

  test("of most members is not reported by them", () => {
    const watched = new Watched("configuration")
    watched.member(3, otherChecksum)
    expect(watched.seconds(120, "none").join()).not.toContain("mismatch")
  })

  test("that half of the members have is reported by the half without the coordinator", () => {
    const halves = (coordinator: number): string => {
      const watched = new Watched("configuration")
      const view = watched.node.view
      if (view === undefined) throw new Error("the node is in a membership")
      const members = [nodeId(1), nodeId(2)]
      watched.node.view = { ...view, members, voters: members, coordinator: nodeId(coordinator) }
      watched.member(2, otherChecksum)
      return watched.seconds(20, "none").join()
    }
    expect(halves(2)).toContain("configuration-mismatch n1")
    expect(halves(1)).not.toContain("mismatch")
  })

  test("cannot be compared while the node is alone, and the last report stays valid", () => {
    const watched = new Watched("configuration")
    for (const id of [2, 3]) watched.member(id, otherChecksum)
    watched.seconds(14, "none")
    const view = watched.node.view
    if (view === undefined) throw new Error("the node is in a membership")
    const members = [nodeId(1)]
    watched.node.view = { ...view, members, voters: members, coordinator: nodeId(1) }
    expect(watched.seconds(600, "none")).toEqual([])
  })
})

describe("[A15] files", () => {
  test.each([
    ["lease-file", (node: TestNode, problem?: string) => (node.unwrittenLeases = problem)],
    ["state-file", (node: TestNode, problem?: string) => (node.durable = { ...node.durable, problem })],
  ] as const)(
    "that cannot be written are reported immediately, and when they can be again: %s",
    (file, set) => {
      const watched = new Watched(file)
      set(watched.node, "no space")
      expect(watched.seconds(2, "none")).toEqual([`${file}-failed n1: no space`])
      expect(watched.seconds(60, "none")).toEqual([])
      set(watched.node)
      expect(watched.seconds(8, "none")).toEqual([])
      expect(watched.seconds(6, "none")).toEqual([`${file}-written n1: `])
    },
  )

  test("that can be written are reported once after the start", () => {
    expect(new Watched("state-file").seconds(600, "none")).toEqual(["state-file-written n1: "])
  })
})
