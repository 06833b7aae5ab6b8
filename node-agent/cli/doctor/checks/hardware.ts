/** Kernel, memory, CPUs and watchdog. */

import { release } from "node:os"
import type { StatusAnswer } from "../../../status/report/answer.ts"
import type { WatchdogReport } from "../../../status/report/host-status.ts"
import { profileFaults } from "../../../status/verdict/profile.ts"
import { testText, watchdogFaults, watchdogWarnings } from "../../../status/verdict/watchdogs.ts"
import { asRoot, type Check, type Finding, fail, faultsOr, pass, unknown, warn, withAgent } from "../check.ts"
import type { Machine } from "../machine.ts"

/** The first kernel version on which other processes cannot change the gate's tables. */
const gateOwned = [6, 9] as const

/** Longest wake-up latency in microseconds that is still small compared with the heartbeat interval. */
const wakeUpMax = 1_000

const processors = ({ list }: Machine): readonly string[] =>
  list("/sys/devices/system/cpu").filter((name) => /^cpu\d+$/.test(name))

const sum = (values: readonly (string | undefined)[]): number =>
  values.reduce((total, text) => total + (Number(text) || 0), 0)

export const hardwareChecks: readonly Check[] = [
  {
    id: "kernel",
    why: "Before Linux 6.9, reloading the firewall opens the gate of virtual IPs for up to a second.",
    find: ({ read, node }) => {
      const needsGate = node?.config.services.some(({ proof }) => proof.kind === "gate") ?? false
      const version = read("/proc/sys/kernel/osrelease") ?? release()
      const [major = 0, minor = 0] = version.split(/[.-]/).map(Number)
      const isNew = major > gateOwned[0] || (major === gateOwned[0] && minor >= gateOwned[1])
      return [
        isNew || !needsGate
          ? pass(`Linux ${version}`)
          : warn(`Linux ${version}`, "never run `nft flush ruleset`; replace individual tables instead"),
      ]
    },
  },
  {
    id: "memory-errors",
    why: "Failing memory causes crashes or data corruption.",
    find: ({ list, read }) => {
      const controllers = list("/sys/devices/system/edac/mc").filter((name) => /^mc\d+$/.test(name))
      if (controllers.length === 0) return []
      const count = (file: string): number =>
        sum(controllers.map((name) => read(`/sys/devices/system/edac/mc/${name}/${file}`)))
      const corrected = count("ce_count")
      const lost = count("ue_count")
      const found = `${corrected} corrected, ${lost} uncorrected`
      if (lost > 0)
        return [fail(found, "move the services away and replace the memory module: ras-mc-ctl --summary")]
      const isUnread = controllers.some(
        (name) => read(`/sys/devices/system/edac/mc/${name}/ue_count`) === undefined,
      )
      if (isUnread && corrected === 0)
        return [unknown("the error counters cannot be read", "ras-mc-ctl --summary")]
      return [
        corrected > 0 ? warn(found, "plan to replace the memory module: ras-mc-ctl --summary") : pass(found),
      ]
    },
  },
  {
    id: "witness-runtime",
    why: "The package quorumbeat-witness runs the witness in workerd, which needs more of a machine than the agent.",
    find: ({ workerd }) => {
      const trial = workerd?.()
      if (trial === undefined || trial.kind === "absent") return []
      if (trial.kind === "runs") return [pass(trial.version)]
      return [
        fail(trial.reason, trial.kind === "unsupported" ? trial.remedy : "journalctl -u quorumbeat-witness"),
      ]
    },
  },
  {
    id: "cpu-governor",
    why: "A CPU that is slow to raise its frequency after waking up handles heartbeats late.",
    find: (machine) => {
      const policies = processors(machine).flatMap((name) => {
        const directory = `/sys/devices/system/cpu/${name}/cpufreq`
        const governor = machine.read(`${directory}/scaling_governor`)
        return governor === undefined
          ? []
          : [{ governor, driver: machine.read(`${directory}/scaling_driver`) ?? "" }]
      })
      if (policies.length === 0) return []
      // The drivers of newer CPUs choose the frequency themselves, whatever the governor is called.
      const slow = policies.filter(
        ({ governor, driver }) => governor === "powersave" && !/pstate/.test(driver),
      )
      const found = [...new Set(policies.map(({ governor }) => governor))].join(", ")
      return [slow.length > 0 ? warn(found, "cpupower frequency-set -g performance") : pass(found)]
    },
  },
  {
    id: "cpu-sleep",
    why: "Deep CPU sleep states delay each heartbeat by their wake-up latency.",
    find: (machine) => {
      const states = processors(machine).flatMap((name) => {
        const directory = `/sys/devices/system/cpu/${name}/cpuidle`
        return machine
          .list(directory)
          .filter((state) => machine.read(`${directory}/${state}/disable`) !== "1")
          .map((state) => Number(machine.read(`${directory}/${state}/latency`)))
      })
      if (states.length === 0) return []
      const worst = Math.max(...states)
      if (Number.isNaN(worst)) return [unknown("a wake-up latency cannot be read", "cpupower idle-info")]
      const found = `up to ${worst} us to wake up`
      return [worst > wakeUpMax ? warn(found, `cpupower idle-set -D ${wakeUpMax}`) : pass(found)]
    },
  },
  {
    id: "cpu-throttling",
    why: "An overheated CPU is throttled, and the ring waits for its slowest member.",
    find: (machine) => {
      const counts = processors(machine).map((name) =>
        machine.read(`/sys/devices/system/cpu/${name}/thermal_throttle/core_throttle_count`),
      )
      if (counts.every((count) => count === undefined)) return []
      const throttled = sum(counts)
      const found = `throttled ${throttled} times since boot`
      return [throttled > 0 ? warn(found, "check fans, filters and the room temperature") : pass(found)]
    },
  },
  {
    id: "interrupts",
    why: "The agent is delayed when its CPU also handles all interrupts of a busy interface.",
    find: ({ agent, interfaces, read }) => {
      const chosen = agent?.host.realtime.find(({ item }) => item === "processors")?.got ?? ""
      const own: readonly string[] = chosen.match(/\d+/g) ?? []
      if (own.length === 0) return []
      const lines = (read("/proc/interrupts") ?? "").split("\n")
      const unlisted = interfaces
        .filter(({ name }) => !lines.some((line) => new RegExp(`\\b${name}\\b`).test(line)))
        .map(({ name }) => unknown(`no interrupt is named after ${name}`, "cat /proc/interrupts"))
      const faults = lines.flatMap((line): readonly Finding[] => {
        const number = /^\s*(\d+):/.exec(line)?.[1]
        const used = interfaces.find(({ name }) => new RegExp(`\\b${name}\\b`).test(line))
        const allowed = read(`/proc/irq/${number}/smp_affinity_list`)
        if (number === undefined || used === undefined) return []
        if (allowed === undefined) return [unknown(`the CPUs of interrupt ${number} cannot be read`, asRoot)]
        if (!own.includes(allowed)) return []
        return [
          warn(
            `interrupt ${number} of ${used.name} is handled by CPU ${allowed}, which the agent uses`,
            `echo OTHER > /proc/irq/${number}/smp_affinity_list, or give the agent other CPUs with --processors`,
          ),
        ]
      })
      return faultsOr(
        [...faults, ...unlisted],
        "no interface sends all its interrupts to a CPU that the agent uses",
      )
    },
  },
  {
    id: "profile",
    why: "The profile fast leaves no time for a late agent or a slow kernel tick.",
    find: (machine) =>
      (machine.agent?.status.configuration ?? machine.node?.config)?.profile !== "fast"
        ? []
        : withAgent(machine, (agent) =>
            faultsOr(
              profileFaults(agent).map(({ text, fix = "" }) => fail(text, fix)),
              "SCHED_FIFO and the kernel's tick rate suit the profile fast",
            ),
          ),
  },
  {
    id: "real-time",
    why: "Without real-time scheduling, a busy machine delays heartbeats until its peers declare it down.",
    find: (machine) => {
      const { agent, node, read } = machine
      const scheduling = agent?.host.realtime.find(({ item }) => item === "scheduling")
      if (scheduling !== undefined) {
        const { got, asked, reason } = scheduling
        return reason === ""
          ? [pass(got)]
          : [
              warn(
                `${got} instead of ${asked}: ${reason}`,
                "start the agent as root, with the packaged systemd unit",
              ),
            ]
      }
      const budget = Number(read("/proc/sys/kernel/sched_rt_runtime_us") ?? Number.NaN)
      if (budget !== 0 && node !== undefined)
        return withAgent(machine, () => [
          unknown("the agent does not report its scheduling", "quorumbeat status --all"),
        ])
      if (Number.isNaN(budget)) return []
      return budget === 0
        ? [
            fail(
              "the kernel gives real-time processes no CPU time",
              "sysctl -w kernel.sched_rt_runtime_us=950000",
            ),
          ]
        : [pass("the kernel allows real-time processes")]
    },
  },
  {
    id: "watchdog",
    why: "A watchdog resets a machine that hangs, so that its services may start elsewhere.",
    find: (machine) => {
      const { agent, node, list, read } = machine
      const ofSite = agent === undefined ? [] : watchdogFindings(agent)
      if (ofSite.length > 0) return ofSite
      if (node !== undefined) return node.self.watchdog === undefined ? [] : withAgent(machine, () => [])
      return list("/sys/class/watchdog").map((name) =>
        pass(`${name} (${read(`/sys/class/watchdog/${name}/identity`) ?? "unknown"}) is available`),
      )
    },
  },
]

function watchdogFindings(agent: StatusAnswer): readonly Finding[] {
  const own = agent.host.watchdog
  return [
    ...(own === undefined || own.test?.result === "failed" ? [] : [ownWatchdog(own)]),
    ...watchdogFaults(agent).map(({ text, fix = "" }) => fail(text, fix)),
    ...watchdogWarnings(agent).map(({ text, fix = "" }) => warn(text, fix)),
  ]
}

function ownWatchdog({
  device,
  state,
  kind,
  reason,
  caused_last_boot,
  backup,
  test,
}: WatchdogReport): Finding {
  if (state === "failed")
    return fail(
      `${device}: ${reason}`,
      "correct that, or name another device in cluster.toml; if it is busy: fuser -v /dev/watchdog*",
    )
  if (caused_last_boot && !test?.caused_last_boot)
    return warn(`${device} has reset this machine`, "journalctl -b -1 -e; find out why it hung")
  if (backup?.reason !== undefined && test === undefined)
    return warn(`${device} has no backup: ${backup.reason}`, "make softdog available, and restart the agent")
  return pass(`${device} is ${state}, ${kind}${test === undefined ? "" : `, ${testText(test)}`}`)
}
