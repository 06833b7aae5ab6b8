/**
 * Each common watchdog in the machine a2, beside a1, which takes its service over. The operator tests the device, and the agent
 * hangs while the service runs. QEMU exits when a2 is reset, so the order of reset and takeover is seen from outside.
 */
import { PairedMachine } from "./pair.ts"
import { clusterFiles } from "./pair-files.ts"
import { makePairImage } from "./pair-image.ts"

interface Device {
  readonly name: string
  readonly hardware: readonly string[]
  readonly modules: readonly string[]
  readonly shown: string
  readonly isDead?: true
}

const intelTco = (noReboot: "on" | "off") => ({
  hardware: ["-machine", "q35", "-global", `ICH9-LPC.noreboot=${noReboot}`],
  modules: ["iTCO_vendor_support", "intel_pmc_bxt", "lpc_ich", "iTCO_wdt"],
  shown: "iTCO_wdt.*softdog as backup",
})

const devices: readonly Device[] = [
  { name: "iTCO", ...intelTco("off") },
  {
    name: "IPMI",
    hardware: ["-device", "ipmi-bmc-sim,id=bmc", "-device", "isa-ipmi-kcs,bmc=bmc"],
    modules: ["ipmi_msghandler", "ipmi_si", "ipmi_watchdog"],
    shown: "IPMI.*softdog as backup",
  },
  { name: "iTCO-unwired", ...intelTco("on"), isDead: true },
  {
    name: "i6300esb",
    hardware: ["-device", "i6300esb"],
    modules: ["i6300esb"],
    shown: "i6300ESB.*softdog as backup",
  },
  { name: "softdog", hardware: [], modules: [], shown: "Software Watchdog" },
]

const nameOf = (device: Device): string => `watchdogs/${device.name}`

/** Each selects one device. */
export const watchdogCases: readonly string[] = devices.map(nameOf)

const timeoutSeconds = 30
const timings = { heartbeat_ms: 1_500, retransmit_ms: 2_000, gather_wait_ms: 2_500, lease_ms: 10_000 }

const service = `
[[service]]
name = "job"
proof = "watchdog"
[[service.resource]]
kind = "command"
name = "job"
start = ["/bin/touch", "/run/job", "/run/job-started"]
stop = ["/bin/rm", "-f", "/run/job"]
monitor = ["/bin/sh", "-c", "test -e /run/job || exit 7"]
`

/** The image has no index of modules. */
const modprobe = '#!/bin/sh\nmodule=$1\nshift\nexec insmod "/modules/$module.ko" "$@"\n'

const statusHas = (pattern: string) => `quorumbeat status --all >/run/status; grep '${pattern}' /run/status`

/** Prints the command's output in any case, so that a failure shows what happened instead. */
const isRefused = (command: string, reason: string) =>
  `quorumbeat ${command} </dev/null >/run/out 2>&1; code=$?; cat /run/out; [ $code != 0 ] && grep -q '${reason}' /run/out`

/** `say` gets each step that succeeded, and `reported` each command. Fails with the first step that does not. */
export async function resetByWatchdogs(
  workplace: string,
  say: (text: string) => void,
  reported: (text: string) => void,
  names: readonly string[],
): Promise<void> {
  const named = devices.filter((device) => names.includes(nameOf(device)))
  const watchdog = `watchdog = { timeout_s = ${timeoutSeconds}, on_demand = true }`
  const image = await makePairImage(workplace, {
    modules: ["watchdog"],
    unloaded: ["softdog", ...devices.flatMap(({ modules }) => modules)],
    fetched: [],
    files: { "test/modprobe": modprobe, ...clusterFiles(workplace, service, watchdog, timings) },
  })
  const a1 = new PairedMachine(1, image, workplace, reported, true)
  const a2 = new PairedMachine(2, image, workplace, reported, true)
  try {
    await start(a1)
    for (const device of named.length > 0 ? named : devices) {
      await start(a2, device)
      // a2 keeps its disk, with the record of the previous device.
      await a1.until(
        "is healthy, and warns",
        "quorumbeat status >/run/status && grep 'untested on a1, a2' /run/status",
      )
      await a2.run(statusHas(device.shown))
      for (const step of device.isDead ? [hang, failTest] : [passTest, hang])
        say(`     ${device.name}: ${await step(a1, a2, device)}`)
    }
  } finally {
    await Promise.all([a1, a2].map((machine) => machine.cutPower()))
  }
}

async function start(machine: PairedMachine, device?: Device): Promise<void> {
  await machine.boot(["-no-reboot", ...(device?.hardware ?? [])])
  await machine.run("chmod +x /test/modprobe && PATH=/test:$PATH")
  for (const module of device?.modules ?? []) await machine.run(`modprobe ${module}`)
  await machine.run(`cp /etc/quorumbeat/${machine.name}.key /etc/quorumbeat/node.key`)
  await machine.run("test -e /var/lib/quorumbeat/state.json || quorumbeat init")
  await machine.run("quorumbeat agent --scheduling none </dev/null >>/var/lib/agent.log 2>&1 & AGENT=$!")
}

async function moveJob(from: PairedMachine, to: PairedMachine): Promise<void> {
  await from.until("moves the service", `quorumbeat service move job ${to.name} --once </dev/null`)
  await to.until("runs the service", "test -e /run/job")
  await from.run("test ! -e /run/job && rm -f /run/job-started")
}

async function hang(a1: PairedMachine, a2: PairedMachine): Promise<string> {
  await moveJob(a1, a2)
  await a2.run("kill -STOP $AGENT $(pgrep -P $(pgrep -P $AGENT)) && test -e /run/job")
  const from = performance.now()
  const seconds = () => Math.round((performance.now() - from) / 1000)
  await a2.exited()
  const reset = seconds()
  await a1.run("test ! -e /run/job-started")
  await a1.until("took over", "test -e /run/job")
  return `reset ${reset} s after the agent hung, and a1 took over after ${seconds()} s`
}

async function passTest(a1: PairedMachine, a2: PairedMachine, device: Device): Promise<string> {
  await moveJob(a1, a2)
  await a2.run("quorumbeat node test-watchdog --yes </dev/null >>/var/lib/agent.log 2>&1 &")
  await a2.exited()
  await a1.run("test -e /run/job")
  await start(a2, device)
  await a2.until("shows the result", statusHas("tested on .*: reset after"))
  const result = (await a2.run("grep -o 'reset after [0-9.]* s' /run/status")).trim()
  await a1.until("knows the result", statusHas("untested on a1$"))
  await a1.until("ends the standby", "quorumbeat node online a2")
  return `passed its test, ${result}`
}

async function failTest(a1: PairedMachine, a2: PairedMachine, device: Device): Promise<string> {
  await start(a2, device)
  await a2.until("is healthy", "quorumbeat status")
  await a2.run(isRefused("node test-watchdog --yes", "did not reset"))
  await a1.until("knows the result", statusHas("the watchdog of a2 did not reset"))
  await a1.run(isRefused("service move job a2 --once", "failed its test"))
  await a2.cutPower()
  return "failed its test, and a2 no longer gets the service"
}
