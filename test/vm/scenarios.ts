/** The faults injected into the virtual machine, and their expected outcomes. */
export interface Scenario {
  readonly watchdog: "i6300esb" | "softdog"
  readonly fault:
    | "stop"
    | "kill"
    /** The agent is killed after the service was stopped, or stopped and started again. */
    | "idle-kill"
    | "resumed-kill"
    | "kill-all"
    | "block"
    | "panic"
    | "leave"
    | "stop-kill"
    | "revive"
    | "busy"
    | "suspend"
    /** Nothing is broken: services that are units, with systemd as the first program. */
    | "systemd"
    /** The kernel's clock is adjusted as far as it can be, without an agent (clock-probe.ts). */
    | "clocks"
    /** Nothing is broken: frames go over two serial ports (serial-probe.ts). */
    | "serial"
    /** Nothing is broken: the Debian package is installed, upgraded and removed. */
    | "package"
  readonly nowayout?: boolean
  /** With `on_demand`, and softdog not loaded. */
  readonly onDemand?: boolean
  /** Instead of `timeoutSeconds`. */
  readonly timeout?: number
  /** Seconds for the whole run, megabytes and CPUs of the machine, if it needs more than the others. */
  readonly limit?: number
  readonly memory?: number
  readonly processors?: number
  /**
   * The guest's clocks count its instructions and skip the time in which it is idle. So a busy host makes no
   * timeout of the guest too short, and the limits are CPU seconds.
   */
  readonly hasOwnTime?: true
  /** `hangs`: neither reset nor alive. */
  readonly expected: "reset" | "unharmed" | "hangs"
  /** Seconds from the fault to the reset: not before, not after. */
  readonly between?: readonly [number, number]
  readonly why: string
}

export const timeoutSeconds = 6
/** Of the emulated hardware and the emulated CPU, in seconds. */
const slack = 2

const soon = [timeoutSeconds / 2, timeoutSeconds + slack] as const

export const scenarios: readonly Scenario[] = [
  { watchdog: "i6300esb", fault: "kill", expected: "reset", between: soon, why: "the agent is killed" },
  {
    watchdog: "i6300esb",
    fault: "kill-all",
    expected: "reset",
    between: soon,
    why: "both processes are killed",
  },
  { watchdog: "i6300esb", fault: "stop", expected: "reset", between: soon, why: "the agent stands still" },
  {
    watchdog: "i6300esb",
    fault: "block",
    expected: "reset",
    // The kernel ends a loop without a pause after two seconds; the close feeds once more.
    between: [timeoutSeconds / 2, timeoutSeconds + 2 + slack],
    why: "its loop is blocked",
  },
  { watchdog: "i6300esb", fault: "panic", expected: "reset", between: soon, why: "the kernel dies" },
  { watchdog: "i6300esb", fault: "leave", expected: "unharmed", why: "the agent leaves in order" },
  {
    watchdog: "i6300esb",
    fault: "leave",
    nowayout: true,
    expected: "reset",
    between: soon,
    why: "it leaves in order, and the driver has nowayout",
  },
  {
    watchdog: "i6300esb",
    fault: "stop-kill",
    expected: "reset",
    // Killed a second before the device would fire: had the close not fed it, it would have fired then.
    between: [2 * timeoutSeconds - 1.5, 2 * timeoutSeconds - 1 + slack],
    why: "killed while standing still: the close feeds once more (WD5)",
  },
  {
    watchdog: "i6300esb",
    fault: "revive",
    // An emulated CPU takes ten seconds to start the agent.
    timeout: 40,
    expected: "unharmed",
    why: "killed and started again in time",
  },
  {
    watchdog: "i6300esb",
    fault: "suspend",
    expected: "unharmed",
    why: "the machine is suspended for eight seconds",
  },
  { watchdog: "i6300esb", fault: "systemd", expected: "unharmed", why: "services that are units of systemd" },
  {
    watchdog: "i6300esb",
    fault: "package",
    // Removing the package comes after what counts as the fault.
    timeout: 40,
    limit: 900,
    memory: 2048,
    hasOwnTime: true,
    expected: "unharmed",
    why: "the package is installed, upgraded and removed",
  },
  { watchdog: "i6300esb", fault: "busy", expected: "unharmed", why: "another program has the device" },
  { watchdog: "softdog", fault: "stop", expected: "reset", between: soon, why: "the agent stands still" },
  ...(["softdog", "i6300esb"] as const).flatMap((watchdog): Scenario[] => [
    { watchdog, fault: "idle-kill", onDemand: true, expected: "unharmed", why: "an idle agent is killed" },
    {
      watchdog,
      fault: "resumed-kill",
      onDemand: true,
      expected: "reset",
      between: soon,
      why: "a new owner is killed",
    },
  ]),
  {
    watchdog: "softdog",
    fault: "idle-kill",
    onDemand: true,
    nowayout: true,
    expected: "reset",
    between: soon,
    why: "an idle agent is killed, and the driver has nowayout",
  },
  { watchdog: "softdog", fault: "leave", expected: "unharmed", why: "the agent leaves in order" },
  { watchdog: "softdog", fault: "panic", expected: "hangs", why: "the kernel dies, and its timer with it" },
  {
    watchdog: "softdog",
    fault: "clocks",
    expected: "unharmed",
    why: "timeouts of the kernel while its clock is slowed and hurried",
  },
  { watchdog: "softdog", fault: "serial", expected: "unharmed", why: "frames over serial ports" },
]

export function nameOf({ watchdog, fault, nowayout }: Scenario): string {
  return [watchdog, fault, ...(nowayout === true ? ["nowayout"] : [])].join(":")
}
