/**
 * One machine of the lab: an emulated Debian with a root disk, a spare disk and a cable to the lab's bridge.
 * Commands go over a serial port (commands.c), so they also reach a guest without a network. Its log has the kernel's
 * messages, the journal and each command, with the host's time.
 */
import { execFileSync } from "node:child_process"
import { appendFileSync, readFileSync, statSync } from "node:fs"
import { createServer, type Socket } from "node:net"
import { join } from "node:path"
import { stripVTControlCharacters } from "node:util"
import { Child, run } from "../../support/cluster/child.ts"
import { NotInTime, waitFor } from "../../support/cluster/waiting.ts"
import { processor } from "../machine.ts"
import { ByteReader } from "./byte-reader.ts"
import { type Blocks, CachedDisk } from "./cached-disk.ts"
import type { BootFiles } from "./root-disk.ts"

export interface Answer {
  readonly status: number
  /** Standard output and error. */
  readonly text: string
}

export interface CommandOptions {
  /** In ms. The command is not killed afterwards. */
  readonly limit?: number
  readonly input?: Buffer | string
  /** Keeps the command out of the log. */
  readonly isQuiet?: boolean
}

export interface Snapshot {
  readonly root: Blocks
  readonly spare: Blocks
}

/** A silent cable passes nothing, but keeps its carrier. */
export type Cable = "plugged" | "pulled" | "silent"

/** In ms, for a command or a condition, in software emulation on a busy machine. */
export const patience = 300_000
/**
 * The guests' clocks run this many times slower than the host's, so an emulated processor seems as many times faster.
 * Otherwise the agent's fixed periods and time limits leave it no time for work.
 */
export const slowness = 4
const spareBytes = 256 << 20
const kernelOptions = [
  ...[
    "console=hvc0 loglevel=7 panic=0 mitigations=off no_timer_check tsc=reliable cryptomgr.notests net.ifnames=0",
  ],
  ...[
    "init_on_alloc=0 audit=0 apparmor=0 lsm=capability noautogroup transparent_hugepage=never systemd.show_status=no",
  ],
  // These only shorten the boot.
  "acpi=off rodata=off nowatchdog initcall_blacklist=trace_eval_init,tracer_init_tracefs,init_kprobe_trace,i8042_init",
]

export class Guest {
  readonly name: string
  readonly address: string
  readonly disk: CachedDisk
  readonly spare: CachedDisk
  readonly logFile: string
  /** Gets each line that a program writes to /dev/ttyS0. */
  onReport: (line: string) => void = () => undefined
  files: BootFiles
  readonly #number: number
  readonly #folder: string
  readonly #sockets = new Map<string, Socket>()
  readonly #waiting = new Map<number, (answer: Answer) => void>()
  #lastId = 0
  #process: Child | undefined

  constructor(number: number, files: BootFiles, folder: string) {
    this.name = `a${number}`
    this.address = `10.0.0.${number}`
    this.files = files
    this.#number = number
    this.#folder = folder
    this.logFile = this.#path("log")
    this.disk = new CachedDisk(this.#path("root"), statSync(files.root).size, files.root)
    this.spare = new CachedDisk(this.#path("spare"), spareBytes)
    const slowClock = join(import.meta.dirname, "slow-clock.c")
    execFileSync("cc", [
      "-O2",
      "-shared",
      "-fPIC",
      `-DSLOWNESS=${slowness}`,
      "-o",
      this.#path("clock.so"),
      slowClock,
    ])
    this.#listen("console", async (reader) => this.log(stripVTControlCharacters(await reader.line())))
    this.#listen("reports", async (reader) => {
      const line = await reader.line()
      this.onReport(line)
    })
    this.#listen("monitor", (reader) => reader.line())
    this.#listen("commands", async (reader) => {
      const [id = 0, status = 0, size = 0] = (await reader.line()).split(" ").map(Number)
      const text = (await reader.bytes(size)).toString()
      this.#waiting.get(id)?.({ status, text })
    })
  }

  get isOn(): boolean {
    return this.#process?.isRunning === true
  }

  /** Returns when the guest takes commands. The rest of its units are still starting then. */
  async boot(): Promise<void> {
    if (this.isOn) return
    this.log("LAB power on")
    // Huge pages speed up the emulator's tables.
    const variables = [`LD_PRELOAD=${this.#path("clock.so")}`, "GLIBC_TUNABLES=glibc.malloc.hugetlb=1"]
    const program = ["env", ...variables, "qemu-system-x86_64", ...this.#hardware()]
    this.#process = new Child({ name: this.name, program, logFile: this.logFile })
    void this.#process.ended.then(() => this.#abandonCommands())
    const { status } = await this.#answer(0, "its boot", patience)
    if (status !== 0) throw new Error(`${this.name} did not boot: ${this.#process.lastWords()}`)
  }

  /** Takes effect before the first `await`, so that two guests can lose their power at the same instant. */
  async cutPower(): Promise<void> {
    this.log("LAB power off")
    const ended = this.#process?.kill()
    this.disk.cutPower()
    this.spare.cutPower()
    await ended
  }

  snapshot(): Snapshot {
    return { root: this.disk.snapshot(), spare: this.spare.snapshot() }
  }

  /** Cuts the power. Without a snapshot, the machine is as newly installed. */
  async revert(snapshot?: Snapshot): Promise<void> {
    await this.cutPower()
    this.disk.revert(snapshot?.root)
    this.spare.revert(snapshot?.spare)
  }

  async setCable(cable: Cable): Promise<void> {
    this.log(`LAB cable ${cable}`)
    this.monitor(`set_link cable ${cable === "pulled" ? "off" : "on"}`)
    await run(["ip", "link", "set", this.name, ...(cable === "silent" ? ["nomaster"] : ["master", "lan"])])
  }

  /** A command of QEMU's monitor. */
  monitor(command: string): void {
    this.#sockets.get("monitor")?.write(`${command}\n`)
  }

  /** The status is -1 if the guest is off. Throws `NotInTime` after the limit. */
  async attempt(command: string, options: CommandOptions = {}): Promise<Answer> {
    const { limit = patience, input = "", isQuiet = false } = options
    if (!this.isOn) return { status: -1, text: "the power is off" }
    const id = ++this.#lastId
    if (!isQuiet) this.log(`LAB $ ${command}`)
    const head = `${id} ${Buffer.byteLength(command)} ${Buffer.byteLength(input)}\n`
    this.#sockets.get("commands")?.write(Buffer.concat([Buffer.from(head + command), Buffer.from(input)]))
    const answer = await this.#answer(id, command, limit)
    if (!isQuiet) this.log(`LAB status ${answer.status} ${answer.text.trimEnd()}`)
    return answer
  }

  /** Returns what the command printed. Throws if it fails. */
  async run(command: string, options: CommandOptions = {}): Promise<string> {
    const { status, text } = await this.attempt(command, options)
    if (status !== 0) throw new Error(`${this.name}: ${command}: exit status ${status}: ${text}`)
    return text.trim()
  }

  /** Repeats the command until it succeeds, and returns what it printed. */
  async until(what: string, command: string, limit = patience): Promise<string> {
    let last = ""
    return await waitFor(
      { what: `${this.name}: ${what}`, limit, interval: 3_000, instead: () => last },
      async () => {
        const { status, text } = await this.attempt(command, { limit, isQuiet: true })
        last = text.trim()
        return status === 0 ? last : undefined
      },
    )
  }

  log(text: string): void {
    appendFileSync(this.logFile, `${new Date().toISOString().slice(11, 23)} ${text}\n`)
  }

  #hardware(): readonly string[] {
    const socket = (id: string): readonly string[] => ["-chardev", `socket,id=${id},path=${this.#path(id)}`]
    const drive = ({ path }: CachedDisk, index: number): readonly string[] => [
      "-drive",
      `file=nbd+unix://?socket=${path},if=none,id=d${index},format=raw,discard=unmap,werror=report,rerror=report`,
      ...["-device", `virtio-blk-pci,drive=d${index}`],
    ]
    // The guest counts the host's cycles, and ignores a measurement that is far from this figure.
    const megahertz = Number(/^cpu MHz\s*: (\S+)/m.exec(readFileSync("/proc/cpuinfo", "utf8"))?.[1])
    const clock = `clocksource=tsc tsc_early_khz=${Math.round(megahertz * 1000 * slowness)}`
    const identity = `systemd.hostname=${this.name} systemd.machine_id=${this.name.repeat(16)}`
    return [
      ...["-accel", "tcg,thread=single", "-cpu", processor, "-m", "1024", "-nodefaults", "-no-user-config"],
      ...["-display", "none", "-kernel", this.files.kernel, "-initrd", this.files.archive],
      ...["-append", [...kernelOptions, clock, identity].join(" ")],
      ...["console", "reports", "monitor", "commands"].flatMap(socket),
      ...["-serial", "chardev:reports", "-mon", "monitor", "-device", "virtio-serial-pci,max_ports=2"],
      ...["-device", "virtconsole,chardev=console", "-device", "virtserialport,chardev=commands,nr=1"],
      ...[this.disk, this.spare].flatMap(drive),
      ...["-netdev", `tap,id=cable,ifname=${this.name},script=no,downscript=no`],
      ...["-device", `virtio-net-pci,netdev=cable,romfile=,mac=52:54:00:00:00:0${this.#number}`],
    ]
  }

  /** QEMU connects at each boot. `read` is called again and again. */
  #listen(name: string, read: (reader: ByteReader) => Promise<unknown>): void {
    const server = createServer(async (socket) => {
      this.#sockets.set(name, socket)
      const reader = new ByteReader(socket)
      for (;;) await read(reader)
    })
    server.listen(this.#path(name)).unref()
  }

  #answer(id: number, what: string, limit: number): Promise<Answer> {
    return new Promise<Answer>((resolve, reject) => {
      const timer = setTimeout(
        () => reject(new NotInTime(`${this.name}: ${what}: not within ${limit} ms`)),
        limit,
      )
      this.#waiting.set(id, (answer) => {
        clearTimeout(timer)
        this.#waiting.delete(id)
        resolve(answer)
      })
    })
  }

  #abandonCommands(): void {
    for (const answer of this.#waiting.values()) answer({ status: -1, text: "the power is off" })
  }

  #path(name: string): string {
    return join(this.#folder, `${this.name}.${name}`)
  }
}
