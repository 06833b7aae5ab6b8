/**
 * One run of the virtual machine: QEMU without disk, network or hardware acceleration, its serial line and its own event
 * stream. QEMU, not the guest, reports whether the watchdog fired.
 */
import { spawn } from "node:child_process"
import { mkdtempSync, readFileSync, rmSync } from "node:fs"
import { createConnection } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { createInterface } from "node:readline"
import { setTimeout as sleep } from "node:timers/promises"
import { type Image, packedKernelFile } from "./image.ts"
import { type Scenario, timeoutSeconds } from "./scenarios.ts"

export interface Outcome {
  readonly kind: "reset" | "unharmed" | "hangs" | "never-ready"
  /** Seconds from the fault to the reset. */
  readonly after: number | undefined
  /** The emulated hardware itself fired. */
  readonly byHardware: boolean
  readonly seconds: number
  /** The guest's output. */
  readonly lines: readonly string[]
}

/** Under software emulation on a busy machine; a scenario takes 20 to 40 s. */
const limitSeconds = 300
/** After a fault nothing happens for this many timeouts: it hangs. */
const hangTimeouts = 5

export async function runMachine(image: Image, scenario: Scenario): Promise<Outcome> {
  const folder = mkdtempSync(join(tmpdir(), "quorumbeat-vm-"))
  try {
    return await observed(image, scenario, join(folder, "qmp"))
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

async function observed(image: Image, scenario: Scenario, socket: string): Promise<Outcome> {
  const from = performance.now()
  // The guest's timers run in real time, so other tests must not starve the emulator.
  const niceness = process.getuid?.() === 0 ? "-5" : "0"
  const child = spawn(
    "nice",
    ["-n", niceness, "qemu-system-x86_64", ...parametersOf(image, scenario, socket)],
    {
      stdio: ["ignore", "pipe", "inherit"],
    },
  )
  const seconds = () => (scenario.hasOwnTime ? usedSeconds(child.pid) : (performance.now() - from) / 1000)
  const ended = new Promise<void>((resolve) => child.on("close", () => resolve()))
  const lines: string[] = []
  let [faultAt, firedAt, resetAt]: (number | undefined)[] = []
  createInterface({ input: child.stdout }).on("line", (line) => {
    lines.push(`${seconds().toFixed(2)} ${line}`)
    if (/^VM \S+ FAULT/.test(line)) faultAt ??= seconds()
  })
  void watchEvents(socket, (name, reason) => {
    if (name === "WATCHDOG") firedAt ??= seconds()
    if (reason === "guest-reset") resetAt ??= seconds()
  })
  const overdue = () =>
    seconds() > (scenario.limit ?? limitSeconds) ||
    (faultAt !== undefined && seconds() > faultAt + hangTimeouts * (scenario.timeout ?? timeoutSeconds))
  while (child.exitCode === null && child.signalCode === null && !overdue()) await sleep(50)
  child.kill("SIGKILL")
  await ended
  const fired = firedAt ?? resetAt
  const unharmed = lines.some((line) => line.includes(" UNHARMED"))
  return {
    kind:
      faultAt === undefined ? "never-ready" : unharmed ? "unharmed" : fired === undefined ? "hangs" : "reset",
    after: faultAt === undefined || fired === undefined ? undefined : fired - faultAt,
    byHardware: firedAt !== undefined,
    seconds: seconds(),
    lines,
  }
}

/** CPU seconds that the process has used; 0 once it has exited. */
function usedSeconds(pid: number | undefined): number {
  try {
    const [, fields = ""] = readFileSync(`/proc/${pid}/stat`, "latin1").split(") ")
    const [user, system] = fields.split(" ").slice(11, 13).map(Number)
    return ((user ?? 0) + (system ?? 0)) / ticksPerSecond
  } catch {
    return 0
  }
}

/**
 * One that takes little time to emulate: V8 switches the rights of its code with protection keys where there are some, and
 * an emulator then forgets where all pages are. Node and the kernel want random numbers early.
 */
export const processor = "Nehalem,+rdrand,+rdtscp"

/** USER_HZ, the same on all platforms of Linux that matter here. */
const ticksPerSecond = 100

function parametersOf(image: Image, scenario: Scenario, socket: string): readonly string[] {
  const { watchdog, fault, nowayout, timeout = timeoutSeconds, hasOwnTime } = scenario
  const words = [
    `watchdog=${watchdog}`,
    `fault=${fault}`,
    `timeout=${timeout}`,
    `nowayout=${nowayout ? 1 : 0}`,
    `demand=${scenario.onDemand ? 1 : 0}`,
  ]
  return [
    ...[
      "-accel",
      hasOwnTime ? "tcg,thread=single" : "tcg,thread=multi",
      ...(hasOwnTime ? ["-icount", "shift=0,sleep=off"] : []),
      "-cpu",
      processor,
      "-smp",
      String(scenario.processors ?? 1),
      "-m",
      String(scenario.memory ?? 1024),
      "-nodefaults",
      "-no-user-config",
    ],
    ...["-display", "none", "-no-reboot", "-serial", "stdio", "-qmp", `unix:${socket},server=on,wait=off`],
    ...(fault === "serial" ? joinedPorts(`${socket}.serial`) : []),
    // A machine that was started without a boot loader does not wake up again.
    ...["-kernel", fault === "suspend" ? packedKernelFile() : image.kernel, "-initrd", image.archive],
    ...[
      "-append",
      `console=ttyS0 quiet panic=0 mitigations=off ${words.map((word) => `vm.${word}`).join(" ")}`,
    ],
    ...(watchdog === "i6300esb" ? ["-device", "i6300esb", "-action", "watchdog=reset"] : []),
  ]
}

/** Two more serial ports with a cable between them. */
function joinedPorts(path: string): readonly string[] {
  const end = (id: string, more: string) => [
    "-chardev",
    `socket,id=${id},path=${path}${more}`,
    "-serial",
    `chardev:${id}`,
  ]
  return [...end("first", ",server=on,wait=off"), ...end("second", "")]
}

/** QEMU's machine protocol: lines of JSON; events come once it was greeted. */
async function watchEvents(
  path: string,
  reported: (name: string, reason: string | undefined) => void,
): Promise<void> {
  for (let attempt = 0; attempt < 100; attempt += 1) {
    const connection = createConnection(path)
    const isOpen = await new Promise<boolean>((resolve) => {
      connection.on("connect", () => resolve(true))
      connection.on("error", () => resolve(false))
    })
    if (!isOpen) {
      await sleep(50)
      continue
    }
    connection.write('{"execute":"qmp_capabilities"}\n')
    createInterface({ input: connection }).on("line", (line) => {
      const { event, data } = JSON.parse(line)
      if (event !== undefined) reported(event, data?.reason)
    })
    return
  }
}
