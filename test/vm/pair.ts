/**
 * One of two virtual machines with a cable between them, each with two disks that outlive a power failure. Commands go over the
 * serial port, where the init process of the machine runs them (guest-pair.sh).
 */
import { once } from "node:events"
import { existsSync, truncateSync, writeFileSync } from "node:fs"
import { createConnection, type Socket } from "node:net"
import { join } from "node:path"
import { Child } from "../support/cluster/child.ts"
import { waitFor } from "../support/cluster/waiting.ts"
import type { Image } from "./image.ts"
import { processor } from "./machine.ts"

/** Time in ms for one command, in software emulation on a busy machine. */
const timeout = 900_000
/** The agent keeps its records only where more than 16 MiB are left. */
const diskBytes = { state: 96 << 20, data: 16 << 20 }

export class PairedMachine {
  readonly name: string
  readonly #number: 1 | 2
  readonly #image: Image
  readonly #folder: string
  #process: Child | undefined
  #serial: Socket | undefined
  #printed = ""
  readonly #reported: (text: string) => void
  readonly #sharesData: boolean

  /** The callback gets each command with its output. With `sharesData`, both machines have the same data disk. */
  constructor(
    number: 1 | 2,
    image: Image,
    folder: string,
    reported: (text: string) => void,
    sharesData = false,
  ) {
    this.#sharesData = sharesData
    this.#reported = reported
    this.name = `a${number}`
    this.#number = number
    this.#image = image
    this.#folder = folder
  }

  /** `hardware` has further options for QEMU. */
  async boot(hardware: readonly string[] = []): Promise<void> {
    const [own, other] = [this.#number, 3 - this.#number].map((number) => this.#path(`cable${number}`))
    const disks = Object.entries(diskBytes).flatMap(([name, bytes]) => {
      const file = this.#path(name === "data" && this.#sharesData ? name : `${name}${this.#number}`)
      if (!existsSync(file)) writeFileSync(file, "")
      truncateSync(file, bytes)
      return [
        ...["-drive", `file=${file},if=none,id=${name},format=raw,file.locking=off`],
        ...["-device", `virtio-blk-pci,drive=${name}`],
      ]
    })
    const cable = `local.type=unix,local.path=${own},remote.type=unix,remote.path=${other}`
    const server = (name: string) => `unix:${this.#path(`${name}${this.#number}`)},server=on,wait=off`
    const parameters = [
      // The clocks count instructions, so a busy host makes no timeout of a machine too short.
      // Such clocks drift apart by minutes, so a shared disk, which a watchdog protects, needs real time.
      ...(this.#sharesData ? ["-cpu", processor] : ["-cpu", "max", "-icount", "shift=0"]),
      ...["-accel", "tcg,thread=single", "-m", "1024"],
      ...["-nodefaults", "-no-user-config"],
      ...["-display", "none", "-serial", server("serial"), "-monitor", server("monitor")],
      ...["-kernel", this.#image.kernel, "-initrd", this.#image.archive],
      ...["-append", `console=ttyS0 quiet panic=0 mitigations=off no_timer_check pair.${this.#number}`],
      ...[...disks, "-netdev", `dgram,id=cable,${cable}`],
      ...["-device", `virtio-net-pci,netdev=cable,mac=52:54:00:00:00:0${this.#number}`],
    ]
    this.#process = new Child({
      name: this.name,
      program: ["qemu-system-x86_64", ...parameters, ...hardware],
      logFile: this.#path(`${this.name}.log`),
    })
    this.#printed = ""
    this.#serial = await this.#connect("serial")
    this.#serial.on("data", (text) => {
      this.#printed += text
    })
    await this.#answer("its start")
  }

  /** Returns what the command printed. Fails if the command does. */
  async run(command: string): Promise<string> {
    this.#printed = ""
    this.#serial?.write(`${command}\n`)
    const { text, status } = await this.#answer(command)
    if (status !== 0) throw new Error(`${this.name}: ${command}: exit status ${status}: ${text}`)
    return text
  }

  /** Runs the command again and again until it succeeds. Otherwise the error has the last lines of the agent's log. */
  async until(what: string, command: string): Promise<void> {
    let log = ""
    const instead = (): string => log
    await waitFor({ what: `${this.name}: ${what}`, limit: timeout, interval: 3_000, instead }, async () => {
      this.#printed = ""
      this.#serial?.write(`{ ${command}; } || { tail -n 8 /var/lib/agent.log; false; }\n`)
      const { text, status } = await this.#answer(command)
      log = text
      return status === 0 || undefined
    })
  }

  async plug(state: "on" | "off"): Promise<void> {
    const monitor = await this.#connect("monitor")
    monitor.write(`set_link cable ${state}\n`)
    await once(monitor, "data")
    monitor.end()
  }

  /** Waits until QEMU has exited, as it does at a reset with `-no-reboot`. */
  async exited(): Promise<void> {
    await waitFor(
      { what: `${this.name}: its reset`, limit: timeout },
      () => this.#serial?.destroyed || undefined,
    )
    await this.#process?.ended
  }

  async cutPower(): Promise<void> {
    this.#serial?.destroy()
    this.#process?.kill()
    await this.#process?.ended
  }

  #path(name: string): string {
    return join(this.#folder, name)
  }

  #connect(name: string): Promise<Socket> {
    return waitFor({ what: `${this.name}: ${name}`, limit: timeout }, async () => {
      const socket = createConnection(this.#path(`${name}${this.#number}`))
      const isOpen = await new Promise<boolean>((resolve) => {
        socket.on("connect", () => resolve(true))
        socket.on("error", () => resolve(false))
      })
      return isOpen ? socket.setEncoding("utf8") : undefined
    })
  }

  async #answer(command: string): Promise<{ readonly text: string; readonly status: number }> {
    const instead = () => this.#printed.slice(-2_000)
    return await waitFor({ what: `${this.name}: ${command}`, limit: timeout, instead }, () => {
      const [, text = "", status] = /([\s\S]*?)(?:\r?\n)?^END (\d+)\r?\n/m.exec(this.#printed) ?? []
      if (status === undefined) return undefined
      this.#reported(`${this.name}: ${command}: ${status}\n${text}`)
      return { text, status: Number(status) }
    })
  }
}
