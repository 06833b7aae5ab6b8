/**
 * Counts the writes that the service of writer.c has acknowledged: to a client at the virtual IP, and on the serial
 * ports of both guests. Each of them must be in the data later, and only one node may acknowledge at a time.
 */
import { once } from "node:events"
import { createConnection } from "node:net"
import { setTimeout as sleep } from "node:timers/promises"
import { now, waitFor } from "../../support/cluster/waiting.ts"
import { type Guest, patience } from "./guest.ts"
import type { Lab } from "./lab.ts"
import { MirroredService, virtualIp } from "./service.ts"

export const dataDirectory = "/srv/ledger"
export type Stream = "overwrite" | "direct"

/** One start of the service, in one of its files. */
interface Counter {
  readonly stream: string
  readonly guest: Guest
  count: number
  /** Reports that came after the first of a later start on the other node. */
  late: number
}

const unit = `[Service]\nExecStart=/lab/writer serve ${dataDirectory}\n`

/** Several ledgers may follow each other on the same data, so none begins again with 1. */
let lastNumber = 0

export async function installUnit(guest: Guest): Promise<void> {
  await guest.run("cat >/etc/systemd/system/writer.service; sync", { input: unit })
}

export async function addLedgerService(lab: Lab): Promise<MirroredService> {
  const service = new MirroredService(lab, "ledger")
  await lab.onBoth(installUnit)
  await lab.a1.run(`mkdir ${dataDirectory} && /lab/writer prepare ${dataDirectory}`)
  await service.add(`--unit writer --data ${dataDirectory} --size-mb 48`)
  return service
}

export class Ledger {
  /** When the client got each acknowledgement, by its number. */
  readonly answered = new Map<number, number>()
  /** By `STREAM SLOT ID`, in the order of the starts. */
  readonly #counters = new Map<string, Counter>()
  readonly #listeners = new Set<(counter: Counter) => void>()
  #isClosed = false

  /** Starts the client. */
  constructor(lab: Lab) {
    for (const guest of lab.guests) guest.onReport = (line) => this.#note(guest, line)
    void this.#write()
  }

  get total(): number {
    return [...this.#counters.values()].reduce((sum, { count }) => sum + count, this.answered.size)
  }

  close(): void {
    this.#isClosed = true
  }

  /** Resolves in the instant of the next report, with the guest that has sent it. */
  nextReport(stream: Stream, from?: Guest): Promise<Guest> {
    return new Promise((resolve, reject) => {
      const complaint = `${from?.name ?? "the service"} acknowledges no write within ${patience} ms`
      const timer = setTimeout(() => reject(new Error(complaint)), patience)
      const listener = (counter: Counter): void => {
        if (counter.stream !== stream || (from ?? counter.guest) !== counter.guest) return
        this.#listeners.delete(listener)
        clearTimeout(timer)
        resolve(counter.guest)
      }
      this.#listeners.add(listener)
    })
  }

  /** Waits until the client and both counters get on. Returns the guest that serves. */
  async served(by?: Guest): Promise<Guest> {
    await this.nextReport("direct", by)
    // One answer may have been on its way.
    const wanted = this.answered.size + 2
    await waitFor(
      { what: "the client's writes", limit: patience },
      () => this.answered.size >= wanted || undefined,
    )
    return await this.nextReport("overwrite", by)
  }

  /** Waits until the pair is healthy, and checks its data and its images. Returns the primary. */
  async judge(service: MirroredService): Promise<Guest> {
    await this.verify(await this.served())
    const primary = await service.settled()
    await this.verify(await this.served(primary))
    await service.compareImages(primary)
    return primary
  }

  /** Throws unless the guest has everything that was acknowledged so far. */
  async verify(primary: Guest): Promise<void> {
    const numbers = [...this.answered.keys()]
    const counters = [...this.#counters].map(([key, counter]) => ({ key, ...counter }))
    const dump = await primary.run(`/lab/writer dump ${dataDirectory}`, { isQuiet: true })
    const ranges = [...dump.matchAll(/^client (\d+) (\d+)/gm)].map(([, first, last]) => [
      Number(first),
      Number(last),
    ])
    const missing = numbers.filter(
      (number) => !ranges.some(([first = 0, last = 0]) => first <= number && number <= last),
    )
    const problems =
      missing.length === 0 ? [] : [`lost: ${missing.length} of the client's writes, from ${missing[0]} on`]
    for (const { key, guest, count, late } of counters) {
      const stored = Number(new RegExp(`^${key} (\\d+)`, "m").exec(dump)?.[1] ?? 0)
      if (stored < count)
        problems.push(`lost: ${guest.name} acknowledged ${count} for "${key}", ${primary.name} has ${stored}`)
      // One report may have been on its way.
      if (late > 1) problems.push(`${guest.name} acknowledged ${late} writes while the other node served`)
    }
    if (problems.length > 0) throw new Error(problems.join("; "))
  }

  #note(guest: Guest, line: string): void {
    const [, key, stream = "", count] = /^((overwrite|direct) \d+ \d+) (\d+)$/.exec(line) ?? []
    if (key === undefined) return
    const counter = this.#counters.get(key) ?? { stream, guest, count: 0, late: 0 }
    if (counter.count === 0) guest.log(`LAB first report: ${line}`)
    this.#counters.set(key, counter)
    counter.count = Number(count)
    const all = [...this.#counters.values()]
    if (all.slice(all.indexOf(counter)).some((later) => later.guest !== guest)) counter.late += 1
    for (const listener of this.#listeners) listener(counter)
  }

  /** Each number is sent once, whether or not it is answered. */
  async #write(): Promise<void> {
    for (; !this.#isClosed; await sleep(100)) {
      const socket = createConnection(7000, virtualIp).on("error", () => undefined)
      socket.on("close", () => socket.emit("error", new Error("closed")))
      try {
        await once(socket, "connect", { signal: AbortSignal.timeout(500) })
        for (; !this.#isClosed; await sleep(300)) {
          const request = Buffer.alloc(8)
          request.writeUInt32LE(++lastNumber)
          socket.write(request)
          const [answer] = await once(socket, "data", { signal: AbortSignal.timeout(4_000) })
          this.answered.set(answer.readUInt32LE(), now())
        }
      } catch {
        // The service is not there. The next connection tries again.
      }
      socket.destroy()
    }
  }
}
