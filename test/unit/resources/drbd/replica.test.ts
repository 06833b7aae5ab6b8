/** What the driver does in each state of the disk, with a double of DRBD. `test/vm/` has the real one. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterEach, expect, test, vi } from "vitest"
import { bootId } from "../../../../node-agent/host/kernel/machine-identity.ts"
import type { Change, DriverContext } from "../../../../node-agent/resources/context.ts"
import { Drbd, readVolumes } from "../../../../node-agent/resources/drbd/commands.ts"
import { HangWatch, stateOf } from "../../../../node-agent/resources/drbd/state.ts"
import type { OcfResource } from "../../../../node-agent/resources/ocf/description.ts"
import { OwnDrbd } from "../../../../node-agent/resources/ocf/drbd.ts"
import { contextOf, rightOf, signal } from "../../../support/driver-context.ts"
import { clusterConfig, temporaryDirectory } from "../../control/fixtures.ts"

const connected = "cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----"
const suspended = "cs:WFConnection ro:Primary/Unknown ds:UpToDate/DUnknown C s-----"
const opened = "cs:WFConnection ro:Primary/Unknown ds:UpToDate/DUnknown C r-----"
const diskless = "cs:Connected ro:Primary/Secondary ds:Diskless/UpToDate C r-----"
const alone = "cs:StandAlone ro:Secondary/Unknown ds:Consistent/DUnknown   r-----"
const waiting = "cs:WFConnection ro:Secondary/Unknown ds:UpToDate/DUnknown C r-----"
const copying = "cs:SyncTarget ro:Secondary/Primary ds:Inconsistent/UpToDate C r-----"
const follower = "cs:Connected ro:Secondary/Primary ds:UpToDate/UpToDate C r-----"

const epoch = "0.0.1.1"
const a2 = { name: "a2", address: "10.0.0.2", epoch }
const fenced = "resource data { disk { fencing resource-and-stonith; } }"

const resource = {
  kind: "ocf",
  name: "disk",
  agent: "ocf:linbit:drbd",
  parameters: { drbd_resource: "data" },
}
const cluster = clusterConfig({ service: [{ name: "db", resource: [resource] }] })
const config = cluster.services[0]?.resources[0] as OcfResource

const reader = `#!/bin/sh
case "$*" in
  *dump*) cat "$(dirname "$0")/settings" ;;
  *get-gi*) cat "$(dirname "$0")/identifiers" ;;
  *sh-minor*) echo 0 ;;
  *sh-ll-dev*) echo "$(dirname "$0")/settings" ;;
  *version*) echo 8.4.11 ;;
  *alert*) cat "$(dirname "$0")/log" ;;
esac
`

const made: OwnDrbd[] = []
afterEach(() => {
  for (const each of made.splice(0)) each.close()
  vi.unstubAllEnvs()
})

/** One machine. Its disk has a volatile cache, because it does not say otherwise. */
class Machine {
  state: string
  localRequests = 0
  /** The state after a command with this word. */
  after: Record<string, string> = { disconnect: alone, "resume-io": opened }
  told: string[] = []
  isGated = true
  /** What the kernel logs at each attempt to connect. */
  logged = "Split-Brain detected but unresolved, dropping connection!"
  disk: OwnDrbd
  readonly folder = temporaryDirectory()

  constructor(state: string) {
    this.state = state
    mkdirSync(join(this.folder, "bin"))
    for (const name of ["drbdadm", "drbdsetup", "drbdmeta", "modinfo", "dmesg"])
      this.#write(`bin/${name}`, reader)
    vi.stubEnv("PATH", `${this.folder}/bin:${process.env.PATH}`)
    this.#write("bin/log", "")
    this.settings = fenced
    this.generations = "A000"
    this.#write("quorumbeat-data.minors", "0\n")
    this.#write("quorumbeat-data.epoch", `${epoch}\n`)
    this.disk = this.restartAgent()
  }

  set settings(text: string) {
    this.#write("bin/settings", text)
  }

  /** One digit for each generation identifier: current, bitmap, and two of the history. */
  set generations(digits: string) {
    this.#write(
      "bin/identifiers",
      `${[...digits].map((digit) => digit.repeat(16)).join(":")}:1:1:0:0:0:0:0\n`,
    )
  }

  record(name: string): string {
    return readFileSync(join(this.folder, `quorumbeat-data.${name}`), "utf8").trim()
  }

  restartAgent(): OwnDrbd {
    this.disk?.close()
    const nodes = cluster.nodes.slice(0, 2).map((node, index) => ({ ...node, name: `a${index + 1}` }))
    const base = contextOf(this.folder, {
      ...{ nodes: () => nodes as never, serviceNodes: () => nodes.map(({ id }) => id) },
      ...{ environment: { QUORUMBEAT_NODE: "a1" }, isGated: this.isGated },
    })
    const context: DriverContext = { ...base, run: async (change) => this.#run(change) }
    this.disk = new OwnDrbd(config, context, this.folder, {
      volumes: () => readVolumes(` 0: ${this.state}\n    dw:0 dr:0 lo:${this.localRequests}\n`),
      mappedOn: () => [],
      killUsers: async () => [`writer (${this.told.push("kill")})`],
    })
    made.push(this.disk)
    return this.disk
  }

  /** A power cut, and the start of the disk afterwards. */
  async reboot(): Promise<void> {
    if (this.record("cached") === bootId()) this.#write("quorumbeat-data.cached", "an earlier boot\n")
    this.state = "cs:Unconfigured"
    this.after.start = alone
    await this.restartAgent().start(signal)
  }

  #run({ program }: Change): number {
    const words = program.slice(program[0] === "drbdadm" ? 3 : 1).filter((word) => !/^(0|data)$/.test(word))
    this.told.push(words.filter((word) => !/^--(protocol|allow|on-cong|after-sb)/.test(word)).join(" "))
    if (words[0] === "connect")
      this.#write("bin/log", `[${this.told.length}.0] block drbd0: ${this.logged}\n`)
    this.state = this.after[words[0] ?? ""] ?? this.state
    return 0
  }

  #write(name: string, text: string): void {
    writeFileSync(join(this.folder, name), text, { mode: 0o755 })
  }
}

async function started(state: string): Promise<Machine> {
  const machine = new Machine("cs:Unconfigured")
  machine.after.start = alone
  await machine.disk.start(signal)
  machine.state = state
  machine.told = []
  return machine
}

test.each([
  [connected, [{ name: "a2", offset: 0 }]],
  [connected.replace(" C ", " A "), []],
  [suspended, []],
])("a primary in the state %s names the nodes that have its writes", async (state, replicas) => {
  expect((await new Machine(state).disk.progress(epoch)).replicas).toEqual(replicas)
})

test("[DR1] suspended writes go on once the peer has left the set, and not before", async () => {
  const machine = new Machine(connected)
  await machine.disk.waitFor([a2], 0, signal)
  machine.state = suspended
  await machine.disk.progress(epoch)
  await machine.restartAgent().progress(epoch)
  expect(machine.told).toEqual([])
  await machine.disk.waitFor([], 0, signal)
  expect(machine.told).toEqual(["resume-io"])
})

test("[DR1] writes are suspended while a peer without its disk is in the set", async () => {
  const machine = new Machine(connected)
  await machine.disk.waitFor([a2], 0, signal)
  machine.state = connected.replace("/UpToDate", "/Diskless")
  machine.after["suspend-io"] = machine.state.replace(" r-", " s-")
  await machine.disk.progress(epoch)
  await machine.disk.waitFor([], 0, signal)
  expect(machine.told).toEqual(["suspend-io", "resume-io"])
})

test("[DR6] a primary that has written while the peer's disk had failed is not overwritten", async () => {
  const machine = new Machine(connected)
  await machine.disk.waitFor([a2], 0, signal)
  machine.state = connected.replace("/UpToDate", "/Diskless")
  await machine.disk.progress(epoch)
  await expect.poll(() => machine.record("shared"), { timeout: 20_000 }).toBe("")
  Object.assign(machine, { state: alone, generations: "BA00" })
  const cancel = new AbortController()
  const disk = machine.restartAgent()
  const held = disk.rejoin(a2, cancel.signal).catch(() => "held")
  await expect.poll(() => disk.notes().map(({ topic }) => topic), { timeout: 20_000 }).toContain("rejoin")
  cancel.abort()
  expect([await held, machine.told.includes("connect --discard-my-data")]).toEqual(["held", false])
})

test("[DR2] programs are killed and the disk is detached before suspended writes end", async () => {
  const machine = new Machine(connected)
  await machine.disk.releaseWrites()
  expect(machine.told).toEqual([])
  Object.assign(machine, { state: suspended, localRequests: 1 })
  await machine.disk.releaseWrites()
  expect(machine.told).toEqual(["kill"])
  machine.localRequests = 0
  machine.after["resume-io"] = "cs:WFConnection ro:Primary/Unknown ds:Diskless/DUnknown C r-----"
  await machine.disk.releaseWrites()
  expect(machine.told).toEqual(["kill", "kill", "detach --force", "resume-io"])
  await machine.disk.stop(signal)
  machine.state = alone
  expect(await machine.disk.position()).toEqual({ epoch, offset: 1 })
})

test("[DR2] with real fencing, nothing is released", async () => {
  const machine = new Machine(suspended)
  machine.isGated = false
  await machine.restartAgent().releaseWrites()
  expect(machine.told).toEqual([])
})

test("[DR3] a replica disconnects before it answers, unless it has a primary", async () => {
  const machine = new Machine(waiting)
  await machine.disk.position(true)
  expect(machine.told).toEqual([])
  expect(await machine.disk.position(false)).toEqual({ epoch, offset: 1 })
  expect(machine.told).toEqual(["disconnect --force"])
})

test("[DR3] [DR4] a disk is promoted without its peer and without force, and connected then", async () => {
  const machine = new Machine(follower)
  machine.after.connect = connected
  await machine.disk.waitFor([a2], 0, signal)
  await machine.disk.promote(rightOf("0.0.1.2"), signal)
  expect(machine.told).toEqual([
    ...["disconnect --force", "disk-options --fencing=dont-care", "primary"],
    ...["disk-options --fencing=resource-and-stonith", "connect"],
  ])
  expect(machine.record("epoch")).toBe("0.0.1.2")
})

test("[DR4] incomplete data has no position, and is not promoted", async () => {
  const machine = new Machine(copying)
  expect(await machine.disk.position(true)).toEqual({ epoch: "0", offset: 0 })
  machine.after.disconnect = alone.replace("Consistent", "Inconsistent")
  await expect(machine.disk.promote(rightOf(epoch), signal)).rejects.toThrow("the data is not up to date")
  expect(machine.told).toEqual(["disconnect --force"])
})

test("a replica reports a refused connection, and one that is dropped later", async () => {
  const machine = new Machine(alone)
  expect(await machine.disk.follow(a2, signal)).toBe("diverged")
  machine.after.connect = follower
  expect(await machine.disk.follow(a2, signal)).toBe("following")
  machine.state = alone
  expect(await machine.disk.monitor()).toMatchObject({ kind: "failed" })
})

test("[DR6] a disk that cannot connect for another reason has not diverged", async () => {
  const machine = new Machine(alone)
  machine.logged = "bind before listen failed, err = -99"
  await expect(machine.disk.follow(a2, signal)).rejects.toThrow("DRBD cannot connect")
})

test("[DR4] the question about fencing is off for all volumes before the first is promoted", async () => {
  const told: string[] = []
  const note = async (program: readonly string[]) =>
    void told.push(program.slice(1).join(" ").split("-and")[0] ?? "")
  await new Drbd({ change: note, activate: note } as never).promote([0, 1], undefined, signal)
  expect(told).toEqual([
    ...["disk-options 0 --fencing=dont-care", "disk-options 1 --fencing=dont-care", "primary 0", "primary 1"],
    ...["disk-options 0 --fencing=resource", "disk-options 1 --fencing=resource"],
  ])
})

test("[DR7] a primary has failed if DRBD keeps its disk after a failed write", async () => {
  const machine = new Machine(connected.replace("ds:UpToDate", "ds:Inconsistent"))
  expect(await machine.disk.monitor()).toMatchObject({ kind: "failed" })
})

test("[DR5] a disk in a generation that it had left has no epoch", async () => {
  const machine = new Machine(follower)
  machine.generations = "C0BA"
  await expect.poll(() => machine.record("generations"), { timeout: 20_000 }).toContain("AAAA")
  machine.state = alone
  const epochs: string[] = []
  for (const generations of ["A000", "C0BA", "3021"]) {
    machine.generations = generations
    epochs.push((await machine.disk.position()).epoch)
  }
  expect(epochs).toEqual(["0", epoch, epoch])
})

test.each([
  ["last waited for its peer", [[a2]], "BA00", true],
  ["acknowledged writes alone", [[a2], []], "BA00", false],
  ["has a generation that the peer has lost", [[a2]], "B0A0", false],
  ["has an unknown past", [], "BA00", false],
])("[DR6] a diverged disk that %s", async (_, orders, generations, isDiscarded) => {
  const machine = new Machine(connected)
  for (const nodes of orders) await machine.disk.waitFor(nodes, 0, signal)
  Object.assign(machine, { state: alone, generations })
  if (isDiscarded) machine.after.connect = follower
  const cancel = new AbortController()
  const disk = machine.restartAgent()
  const rejoined = disk.rejoin(a2, cancel.signal).catch(() => "held")
  const advice = () => disk.notes().find(({ topic }) => topic === "rejoin")?.fix
  if (!isDiscarded) {
    await expect.poll(advice, { timeout: 20_000 }).toContain("create-md data")
    cancel.abort()
  }
  expect(await rejoined).toBe(isDiscarded ? undefined : "held")
  expect(machine.told.includes("connect --discard-my-data")).toBe(isDiscarded)
})

test("[DR7] a primary without its disk has failed, and the disk has no epoch until it is in sync", async () => {
  const machine = await started(connected)
  await machine.disk.waitFor([a2], 0, signal)
  machine.state = diskless
  expect(await machine.disk.monitor()).toEqual({ kind: "failed", reason: "DRBD has lost its local disk" })
  await machine.disk.stop(signal)
  await machine.reboot()
  expect(await machine.disk.position()).toEqual({ epoch: "0", offset: 1 })
  machine.state = follower
  await expect.poll(() => machine.disk.position(true), { timeout: 20_000 }).toEqual({ epoch, offset: 1 })
})

test("[DR7] the disk of a primary that had no peer has missed nothing", async () => {
  const machine = await started(opened)
  await machine.disk.waitFor([], 0, signal)
  machine.state = opened.replace("UpToDate", "Diskless")
  await machine.disk.stop(signal)
  await machine.reboot()
  expect(await machine.disk.position()).toEqual({ epoch, offset: 1 })
})

test("[DR7] a disk that failed together with the peer's has missed nothing", async () => {
  const machine = await started(connected)
  await machine.disk.waitFor([a2], 0, signal)
  for (const peer of ["Diskless", "DUnknown"]) {
    machine.state = diskless.replace("UpToDate", peer)
    await machine.disk.monitor()
  }
  await machine.disk.stop(signal)
  await machine.reboot()
  expect(await machine.disk.position()).toEqual({ epoch, offset: 1 })
})

test("[DR7] the detach of an ordinary stop is no failure", async () => {
  const machine = await started(alone.replace("Consistent", "Failed"))
  await machine.disk.stop(signal)
  await machine.reboot()
  expect(await machine.disk.position()).toEqual({ epoch, offset: 1 })
})

test("[DR7] a disk that went on alone is ahead of one that did not", async () => {
  const machine = new Machine(alone)
  machine.generations = "BA00"
  expect(await machine.disk.position()).toEqual({ epoch, offset: 2 })
})

test("[DR7] a disk hangs if it is busy and completes nothing for 30 s", () => {
  const watch = new HangWatch()
  const isHung = (counters: string, now: number) =>
    watch.isHung(stateOf(readVolumes(` 0: ${connected}\n    ${counters}\n`)), now)
  const idle = [isHung("dw:4 dr:0 lo:0", 0), isHung("dw:4 dr:0 lo:0", 60_000)]
  const slow = [isHung("dw:4 dr:0 lo:2", 61_000), isHung("dw:8 dr:0 lo:2", 95_000)]
  expect([...idle, ...slow, isHung("dw:8 dr:0 lo:2", 125_000)]).toEqual([false, false, false, false, true])
})

test.each([
  ["while it received writes", false, "A000", "0"],
  ["after its primary was gone and its cache flushed", true, "A000", epoch],
  ["after it went on without the primary's disk", false, "BA00", epoch],
])(
  "[DR8] a replica with a volatile cache that lost power %s",
  async (_, hasParted, generations, expected) => {
    const machine = await started(alone)
    machine.after.connect = follower
    await machine.disk.follow(a2, signal)
    if (hasParted) await machine.disk.follow(undefined, signal)
    machine.generations = generations
    await machine.reboot()
    expect((await machine.disk.position()).epoch).toBe(expected)
  },
)

test("a wrong setting of the resource prevents a start, and one of the section common is shown", async () => {
  const machine = new Machine("cs:Unconfigured")
  machine.settings = "resource data { net { protocol A; } }"
  await expect(machine.disk.start(signal)).rejects.toThrow(/expected "fencing.*remove "protocol A;"/)
  machine.settings = `common { handlers { fence-peer /bin/true; } }\n${fenced}`
  await machine.disk.start(signal)
  expect(machine.told).toEqual(["start"])
  expect(machine.disk.notes()).toContainEqual(expect.objectContaining({ effect: "unsafe" }))
})

test.each([
  ["", true],
  ["handlers { before-resync-target /bin/true; }", false],
])("the status says if no handler takes a snapshot before a resync: %s", async (handlers, isSaid) => {
  const machine = new Machine(connected)
  Object.assign(machine, { settings: `${fenced} ${handlers}`, generations: "C0BA" })
  // The generations are recorded after the notes are set.
  await expect.poll(() => machine.record("generations"), { timeout: 20_000 }).toContain("AAAA")
  const texts = machine.disk.notes().map(({ text }) => text)
  expect(texts.join().includes("no before-resync-target handler")).toBe(isSaid)
})

test("[DR5] a disk that was rolled back has an epoch again once an operator has it promoted", async () => {
  const machine = new Machine(follower)
  machine.generations = "C0BA"
  await expect.poll(() => machine.record("generations"), { timeout: 20_000 }).toContain("AAAA")
  Object.assign(machine, { state: alone, generations: "A000" })
  expect((await machine.disk.position()).epoch).toBe("0")
  machine.after.connect = connected
  await machine.disk.promote(rightOf("0.0.1.2"), signal)
  machine.state = alone
  expect((await machine.disk.position()).epoch).toBe("0.0.1.2")
})

test("[DR6] a diverged disk that was promoted by hand is not overwritten", async () => {
  const machine = new Machine(connected)
  await machine.disk.waitFor([a2], 0, signal)
  machine.state = follower
  await machine.disk.follow(a2, signal)
  Object.assign(machine, { state: alone, generations: "BA00" })
  const cancel = new AbortController()
  const held = machine.disk.rejoin(a2, cancel.signal).catch(() => "held")
  const advice = () => machine.disk.notes().find(({ topic }) => topic === "rejoin")?.fix
  await expect.poll(advice, { timeout: 20_000 }).toContain("create-md data")
  cancel.abort()
  expect([await held, machine.told.includes("connect --discard-my-data")]).toEqual(["held", false])
})

test("the status shows the progress of a resync", async () => {
  const machine = new Machine(`${copying}\n\t[=======>....] sync'ed: 43.2% (9/16)M`)
  const text = () => machine.disk.notes().find(({ topic }) => topic === "resync")?.text
  await expect.poll(text, { timeout: 20_000 }).toContain("40 % done")
})

test("the status says that a replica waits for its connection, until it has one", async () => {
  const machine = new Machine(waiting)
  const fix = () => machine.disk.notes().find(({ topic }) => topic === "connection")?.fix
  await expect.poll(fix, { timeout: 20_000 }).toContain("TCP port of the DRBD resource data")
  machine.state = follower
  await expect.poll(fix, { timeout: 20_000 }).toBeUndefined()
})

test.each([
  [connected, "pe:0 ap:1", true],
  [connected, "pe:1 ap:1", false],
  [suspended, "pe:0 ap:1", false],
])("[DR7] in the state %s with %s, DRBD has forgotten a request: %s", (line, counters, isHung) => {
  const watch = new HangWatch()
  const state = stateOf(readVolumes(` 0: ${line}\n    dw:4 dr:0 lo:0 ${counters}\n`))
  expect([watch.isHung(state, 0), watch.isHung(state, 30_000)]).toEqual([false, isHung])
})

test("[MD11] an image is attached without fencing, which is then turned on", async () => {
  const told: string[] = []
  const change = async (program: readonly string[]) => void told.push(program.join(" "))
  await new Drbd({ change } as never).attach("notes", 0, "/dev/loop0", "/dev/loop1", signal)
  expect(told.slice(-2)).toEqual([
    expect.stringMatching(/^drbdsetup attach .* --fencing=dont-care /),
    "drbdsetup disk-options 0 --fencing=resource-and-stonith",
  ])
})
