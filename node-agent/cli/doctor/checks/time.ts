/** The clocks of the machine. No lease depends on the time of day, but logs, alerts and certificates do. */
import { type Check, fail, pass, unknown, warn, withAgent } from "../check.ts"

/** In microseconds. Applies if the configuration sets no limit. */
const deviationMax = 100_000

/** Time daemons that correct small errors stay below this. */
const adjustmentMax = 500

const olderAgent = unknown("the running agent is too old to report it", "systemctl restart quorumbeat")

export const timeChecks: readonly Check[] = [
  {
    id: "time-source",
    why: "Without synchronized clocks, the logs of the nodes cannot be compared, and certificate checks fail.",
    find: async ({ clock, node }) => {
      const { clockSource, clockDeviationMicros } = await clock()
      if (clockSource === "none") return [fail("no time daemon is running", "apt install chrony")]
      if (clockSource === "unsynchronised")
        return [
          fail(
            "the time daemon reaches no source, or phc2sys is not running",
            "chronyc sources, timedatectl timesync-status, or pmc and systemctl status phc2sys",
          ),
        ]
      const limit = node?.config.clockLimit === undefined ? deviationMax : 1_000 * node.config.clockLimit
      const found = `${clockSource}, ${(clockDeviationMicros / 1_000).toFixed(3)} ms from its source`
      return [
        Math.abs(clockDeviationMicros) > limit
          ? warn(found, "wait until the daemon has corrected the clock, or check its source")
          : pass(found),
      ]
    },
  },
  {
    id: "clock-adjustment",
    why: "While a time daemon slews the clock, services get their deadlines a little earlier.",
    find: (machine) =>
      withAgent(machine, ({ host: { clock } }) => {
        if (clock === undefined) return [olderAgent]
        if (clock.rights !== "raw")
          return [unknown("the agent cannot read the raw clock", "quorumbeat status --all")]
        const found = `the time daemon slews the clock by ${clock.adjustment_ppm} ppm`
        return [
          Math.abs(clock.adjustment_ppm) > adjustmentMax
            ? warn(found, "wait until the daemon has corrected the clock")
            : pass(found),
        ]
      }),
  },
  {
    id: "clock-rate",
    why: "Leases are timed by the hardware clock, whose rate must be accurate to within rho_ppm.",
    find: (machine) =>
      withAgent(machine, ({ status: { clock_problems: problems } }) => {
        if (problems === undefined) return [olderAgent]
        return problems.length === 0
          ? [pass("no known problem")]
          : problems.map((text) => fail(text, "quorumbeat explain clock-rate-off"))
      }),
  },
]
