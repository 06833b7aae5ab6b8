/** What the script does in each state of the disk, with doubles of the agent and of DRBD's program. */
import { execFileSync } from "node:child_process"
import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, test } from "vitest"
import { drbdScript } from "../../../../node-agent/resources/ocf/drbd.ts"
import { commonScript } from "../../../../node-agent/resources/ocf/scripted.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

const settings = "resource data { disk { fencing resource-and-stonith; } net { protocol C; } }"

/** DRBD's program records its arguments, and the next state is then the first one of `later`. */
const program = `#!/bin/bash
case $3 in
  dump) cat "$FOLDER/settings" ;;
  get-gi) cat "$FOLDER/identifiers" ;;
  sh-minor) echo 0 ;;
  *)
    echo "\${*:3}" >> "$FOLDER/told"
    [ ! -s "$FOLDER/later" ] || { head -n 1 "$FOLDER/later" > "$FOLDER/proc"; sed -i 1d "$FOLDER/later"; } ;;
esac
`

interface Disk {
  readonly state: string
  readonly later?: readonly string[]
  /** Of the last wait-for. */
  readonly nodes?: string
  readonly epoch?: string
  readonly settings?: string
  /** One digit for each generation identifier: current, bitmap, and two of the history. */
  readonly generations?: string
  /** Keeps the notes of earlier runs. */
  readonly folder?: string
}

function run(disk: Disk, verb: string, ...more: readonly string[]) {
  const { folder = temporaryDirectory(), generations = "A000" } = disk
  const file = (name: string, text: string) => writeFileSync(join(folder, name), text, { mode: 0o755 })
  const line = (state: string) => ` 0: ${state}\n`
  mkdirSync(join(folder, "notes"), { recursive: true })
  file("identifiers", `${[...generations].map((digit) => digit.repeat(16)).join(":")}:1:1:0:0:0:0:0\n`)
  file("drbdadm", program)
  file("agent", '#!/bin/bash\necho "agent $1" >> "$FOLDER/told"\n')
  file("told", "")
  file("proc", line(disk.state))
  file("later", (disk.later ?? []).map(line).join(""))
  file("settings", disk.settings ?? settings)
  file("notes/quorumbeat-data.minors", "0\n")
  if (disk.nodes !== undefined) file("notes/quorumbeat-data.nodes", `${disk.nodes}\n`)
  if (disk.epoch !== undefined) file("notes/quorumbeat-data.epoch", `${disk.epoch}\n`)
  const script = `${commonScript}${drbdScript}`
    .replaceAll("/proc/drbd", join(folder, "proc"))
    .replaceAll("/var/lib/drbd", join(folder, "notes"))
  const environment = {
    ...{ PATH: `${folder}:${process.env.PATH}`, FOLDER: folder, QUORUMBEAT_AGENT: join(folder, "agent") },
    ...{ OCF_RESKEY_drbd_resource: "data", QUORUMBEAT_PEER: "a2", QUORUMBEAT_PRIMARY_ADDRESS: "10.0.0.2" },
    QUORUMBEAT_EPOCH: "0.0.1.2",
  }
  let [status, printed] = [0, ""]
  try {
    const options = { env: environment, encoding: "utf8", timeout: 10_000 } as const
    printed = execFileSync("/bin/bash", ["--norc", "-c", script, "disk", verb, ...more], options)
  } catch (cause) {
    if (!(cause instanceof Error && "status" in cause && "stdout" in cause)) throw cause
    status = Number(cause.status)
    printed = String(cause.stdout)
  }
  const reported = readFileSync(join(folder, "told"), "utf8").trim().split("\n").join("; ")
  return { status, printed: printed.trim(), told: reported }
}

const connected = "cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----"
const held = "cs:WFConnection ro:Primary/Unknown ds:UpToDate/DUnknown C s-----"
const alone = "cs:StandAlone ro:Secondary/Unknown ds:UpToDate/DUnknown   r-----"
const copying = "cs:SyncTarget ro:Secondary/Primary ds:Inconsistent/UpToDate C r-----"
const follower = "cs:Connected ro:Secondary/Primary ds:UpToDate/UpToDate C r-----"
const opened = "cs:WFConnection ro:Primary/Unknown ds:UpToDate/Outdated C r-----"

test.each([
  ["a primary says who has its writes", { state: connected, nodes: "a2" }, "0 0\na2 0", ""],
  ["a peer has not all writes once the protocol is A", { state: connected.replace(" C ", " A ") }, "0 0", ""],
  ["held writes wait while the peer is in the set", { state: held, nodes: "a2" }, "0 0", ""],
  ["[DR1] they go on when it has left", { state: held, nodes: "" }, "0 0", "resume-io data"],
  [
    "the peer may connect again",
    { state: "cs:StandAlone ro:Primary/Unknown ds:UpToDate/Outdated   r-----" },
    "0 0",
    "connect data",
  ],
  ["a new disk", { state: alone }, "0 1", ""],
  ["a replica", { state: follower, epoch: "0.0.1.1" }, "0.0.1.1 1", ""],
  ["[DR4] incomplete data", { state: copying, epoch: "0.0.1.1" }, "0 0", ""],
  [
    "[DR3] a replica without a primary receives no more",
    { state: "cs:WFConnection ro:Secondary/Unknown ds:UpToDate/DUnknown C r-----", epoch: "0.0.1.1" },
    "0.0.1.1 1",
    "disconnect --force data",
  ],
])("position: %s", (_, disk, printed, reported) => {
  expect(run(disk, "position")).toEqual({ status: 0, printed, told: reported })
})

test("[DR1] writes continue once the primary waits for no node", () => {
  expect(run({ state: held, nodes: "a2" }, "wait-for").told).toBe("resume-io data")
  expect(run({ state: connected }, "wait-for", "a2")).toMatchObject({ status: 0, told: "" })
})

test("[DR3] a disk is promoted without its peer, and connected then", () => {
  const disk = { state: follower, later: [alone, opened], nodes: "" }
  expect(run(disk, "promote")).toEqual({
    status: 0,
    printed: "",
    told: "disconnect --force data; agent promote",
  })
})

test("[DR4] incomplete data are not promoted", () => {
  const incomplete = "cs:StandAlone ro:Secondary/Unknown ds:Inconsistent/DUnknown   r-----"
  const { status, printed, told } = run({ state: copying, later: [incomplete] }, "promote")
  expect([status, told]).toEqual([1, "disconnect --force data"])
  expect(printed).toContain("the data is not up to date")
})

test("a replica whose data have diverged says so", () => {
  expect(run({ state: alone, later: [follower] }, "follow")).toMatchObject({
    status: 0,
    told: "connect data",
  })
  expect(run({ state: alone, later: [alone] }, "follow")).toMatchObject({ status: 3 })
})

test("[DR5] a disk in a generation that it had left has no epoch, until an operator has it promoted", () => {
  const disk = { folder: temporaryDirectory(), state: alone, epoch: "0.0.1.1" }
  run({ ...disk, state: follower, generations: "C0BA" }, "record")
  run({ ...disk, state: follower, generations: "E0DC" }, "record")
  const positions = ["A000", "E0DC", "3021"].map(
    (generations) => run({ ...disk, generations }, "position").printed,
  )
  expect(positions).toEqual(["0 1", "0.0.1.1 1", "0.0.1.1 1"])
  run({ ...disk, state: connected, generations: "A000" }, "record")
  expect(run(disk, "position").printed).toBe("0.0.1.1 1")
})

test.each([
  ["wrote alone only behind its closed gate", ["wait-for a2", "release"], "BA00", true],
  ["acknowledged writes alone", ["wait-for a2", "wait-for", "release"], "BA00", false],
  ["has a generation that the peer has lost", ["wait-for a2"], "B0A0", false],
  ["was promoted by hand", ["wait-for a2", "follow"], "BA00", false],
  ["has an unknown past", [], "BA00", false],
])("[DR6] a disk that %s", (_, before, generations, isDiscarded) => {
  const folder = temporaryDirectory()
  for (const [verb = "", ...nodes] of before.map((line) => line.split(" ")))
    expect(run({ folder, state: verb === "follow" ? follower : connected }, verb, ...nodes).status).toBe(0)
  const disk = { folder, generations, state: alone, later: [follower] }
  expect(run(disk, "check-rejoin").printed).toMatch(isDiscarded ? /^$/ : /only copy.*create-md data/s)
  expect(run(disk, "rejoin").told).toBe(isDiscarded ? "connect --discard-my-data data" : "")
})

test("the status says if no handler takes a snapshot before a resync", () => {
  expect(run({ state: connected }, "record").printed).toContain("no before-resync-target handler")
  const handled = `${settings} handlers { before-resync-target /bin/true; }`
  expect(run({ state: connected, settings: handled }, "record")).toMatchObject({ status: 0, printed: "" })
})

test("settings with which DRBD decides for itself are refused by name", () => {
  expect(run({ state: alone }, "start")).toMatchObject({ status: 0, told: "agent start" })
  const wrong = "resource data { net { protocol           A; after-sb-1pri   discard-secondary; } }"
  const { status, printed, told } = run({ state: alone, settings: wrong }, "start")
  expect([status, told]).toEqual([1, ""])
  expect(printed).toContain('expected "fencing resource-and-stonith;"')
  expect(printed).toContain('remove "protocol           A;"')
  expect(printed).toContain('remove "after-sb-1pri "')
})
