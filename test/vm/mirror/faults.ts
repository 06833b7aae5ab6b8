/**
 * The faults of the seeded run. Each hits a healthy pair, waits for what the pair must do meanwhile, and then repairs
 * the hardware. None gives the cluster a command.
 */
import { setTimeout as sleep } from "node:timers/promises"
import type { Guest } from "./guest.ts"
import type { Lab } from "./lab.ts"
import { dataDirectory, type Ledger } from "./ledger.ts"
import type { MirroredService } from "./service.ts"

export interface Scene {
  readonly lab: Lab
  readonly service: MirroredService
  readonly ledger: Ledger
  readonly primary: Guest
  readonly standby: Guest
  /** Draws one of the choices, and adds its key to the description of the fault. */
  readonly draw: <T>(choices: Readonly<Record<string, T>>) => T
}

export const faults = {
  power: cutPowerOfOne,
  "power-both": cutPowerOfBoth,
  "restart-alone": restartAlone,
  link: cutLink,
  reset: resetConnection,
  "frozen-agent": freezeAgent,
  disk: breakDisk,
  "bad-blocks": breakImage,
  "full-disk": fillRootDisk,
  memory: squeezeMemory,
  resync: interruptResync,
} satisfies Record<string, (scene: Scene) => Promise<void>>

export type FaultKind = keyof typeof faults

/** Time in ms after which the cluster has noticed that a node is gone. */
const noticed = 12_000

function drawVictim({ draw, primary, standby }: Scene): Guest {
  return draw({ "of the primary": primary, "of the standby": standby })
}

async function cutPowerOfOne(scene: Scene): Promise<void> {
  const victim = drawVictim(scene)
  await victim.cutPower()
  await scene.ledger.served(scene.lab.other(victim))
  await victim.boot()
}

/** The cut comes in the instant of an acknowledgement, when a slow standby is most likely to lack that write. */
async function cutPowerOfBoth({ lab, ledger, standby, draw }: Scene): Promise<void> {
  const isSlow = draw({ "with a slow standby": true, "with fast disks": false })
  const stream = draw({ "after an overwrite": "overwrite", "after a direct write": "direct" } as const)
  if (isSlow) standby.disk.flushTime = 150
  for (let reports = 0; reports < 3; reports += 1) await ledger.nextReport(stream)
  await lab.onBoth((guest) => guest.cutPower())
  if (draw({ "the standby returns first": true, "both return": false })) {
    await standby.boot()
    await ledger.verify(await ledger.served(standby))
  }
  await lab.onBoth((guest) => guest.boot())
}

async function restartAlone({ ledger, primary, standby, draw }: Scene): Promise<void> {
  await standby.cutPower()
  await ledger.served(primary)
  if (draw({ "by a power cut": true, "by a restart of the agent": false })) {
    await primary.cutPower()
    await primary.boot()
  } else await primary.run("systemctl restart quorumbeat")
  await ledger.served(primary)
  await standby.boot()
}

async function cutLink(scene: Scene): Promise<void> {
  const { lab, ledger, draw } = scene
  const cable = draw({ pulled: "pulled", silent: "silent", "only between the nodes": undefined } as const)
  const victim = cable === undefined ? undefined : drawVictim(scene)
  await (cable === undefined ? lab.setApart(true) : victim?.setCable(cable))
  if (draw({ "for 3 s": true, "until writes go on": false })) await sleep(3_000)
  else {
    await sleep(1_000)
    await ledger.served(victim && lab.other(victim))
  }
  await victim?.setCable("plugged")
  await lab.setApart(false)
}

/** Unlike a cut link, this suspends the primary while its own disk is still busy. */
async function resetConnection({ ledger, primary, standby, draw }: Scene): Promise<void> {
  primary.disk.flushTime = draw({ "with a slow primary": 150, "with fast disks": 0 })
  await sleep(1_500)
  await standby.run("ss -HKtn state established '( sport = 7789 or dport = 7789 )' | grep 7789")
  await sleep(500)
  primary.disk.repair()
  const noneOpen = "for try in $(seq 150); do grep -q ' ap:0 ' /proc/drbd && exit; sleep 0.1; done; false"
  if ((await primary.attempt(noneOpen)).status !== 0) throw new Error("a request to the mirror hangs")
  await ledger.served()
}

async function freezeAgent(scene: Scene): Promise<void> {
  const victim = drawVictim(scene)
  await victim.run("systemctl kill --signal=STOP quorumbeat")
  await sleep(noticed)
  await scene.ledger.served(scene.lab.other(victim))
  await victim.run("systemctl kill --signal=CONT quorumbeat")
}

/** The whole root disk, so the machine needs a reboot afterwards. */
async function breakDisk(scene: Scene): Promise<void> {
  const victim = drawVictim(scene)
  victim.disk.mode = scene.draw({ fails: "fails", hangs: "hangs" } as const)
  victim.log(`LAB disk ${victim.disk.mode}`)
  await afterDiskFailure(scene, victim)
  await victim.cutPower()
  await scene.lab.onBoth((guest) => guest.boot())
}

/** Only the blocks of the image, so the agent goes on. */
async function breakImage(scene: Scene): Promise<void> {
  const victim = drawVictim(scene)
  const extents = await victim.run(`filefrag -e -b1 ${scene.service.images}/data.img`, { isQuiet: true })
  const places = [...extents.matchAll(/^ *\d+: *\d+\.\. *\d+: *(\d+)\.\. *(\d+):/gm)]
  if (places.length === 0) throw new Error(`no extents in: ${extents}`)
  victim.disk.badRanges = places.map(([, first, last]) => ({ first: Number(first), last: Number(last) }))
  victim.log("LAB bad blocks")
  await afterDiskFailure(scene, victim)
  victim.disk.repair()
  await scene.lab.onBoth((guest) => guest.boot())
}

/** After a power cut the failed disk works again, and has old data that looks complete. */
async function afterDiskFailure({ lab, ledger, draw }: Scene, victim: Guest): Promise<void> {
  const sequel = draw({
    alone: "none",
    "then soon a power cut of both": "soon",
    "later a power cut of both": "late",
  })
  await sleep(3_000)
  if (sequel !== "soon") await ledger.served(lab.other(victim))
  if (sequel === "none") return
  // A node whose whole disk has just failed could not record that, so it must not return alone (SPEC DR7.2).
  const mayBeFirst = sequel === "late" || victim.disk.badRanges.length > 0
  await lab.onBoth((guest) => guest.cutPower())
  if (mayBeFirst && draw({ "its node returns first": true, "both return": false })) {
    await victim.boot()
    await victim.until("has started its agent", "systemctl is-active quorumbeat")
    await sleep(2 * noticed)
  }
}

/** The mirror must take writes to blocks that it has never used, or has freed. */
async function fillRootDisk({ lab, ledger, primary, standby, draw }: Scene): Promise<void> {
  const victims = draw({ "of both": lab.guests, "of the primary": [primary], "of the standby": [standby] })
  if (draw({ "after fstrim": true, "without fstrim": false }))
    await primary.attempt(`fstrim ${dataDirectory}`)
  const fill =
    "for size in 1T 1M 4K; do while fallocate -l $size $(mktemp -p /filler); do :; done; done; df /"
  await Promise.all(victims.map((guest) => guest.run(`mkdir /filler; ${fill}`)))
  await writeBulk(primary, 12).catch((cause) => {
    throw new Error(`a full root disk has failed a write: ${cause}`)
  })
  for (const guest of lab.guests)
    if ((await guest.run("cat /proc/drbd")).includes("Diskless"))
      throw new Error("a full root disk has cost a copy")
  await ledger.served()
  await Promise.all(victims.map((guest) => guest.run("rm -r /filler")))
}

/** The service may fail over meanwhile, because an agent without memory is slow. */
async function squeezeMemory({ lab, ledger, primary, standby, draw }: Scene): Promise<void> {
  const victims = draw({ "on both": lab.guests, "on the primary": [primary], "on the standby": [standby] })
  const allBut40 = "$(awk '/MemAvailable/ { print $2 - 40000 }' /proc/meminfo)K"
  const hog = `mkdir -p /run/hog && mount -t tmpfs -o size=1G hog /run/hog && fallocate -l ${allBut40} /run/hog/file`
  await Promise.all(victims.map((guest) => guest.run(hog)))
  const dirty = (file: string, size: number): string =>
    `for round in 1 2 3; do dd if=/dev/zero of=${file} bs=1M count=${size} status=none; done; sync ${file}; rm ${file}`
  await Promise.all([
    primary.attempt(dirty(`${dataDirectory}/bulk`, 16)),
    ...victims.map((guest) => guest.run(dirty("/var/tmp/bulk", 48))),
  ])
  await ledger.served()
  await Promise.all(victims.map((guest) => guest.run("umount /run/hog")))
}

async function interruptResync({ lab, ledger, primary, standby, draw }: Scene): Promise<void> {
  await standby.setCable("silent")
  await writeBulk(primary, 12)
  standby.disk.writesPerSecond = 20
  await standby.setCable("plugged")
  await standby.run("until grep -q SyncTarget /proc/drbd; do sleep 0.3; done")
  const victims = draw<readonly Guest[]>({
    "the primary loses its power": [primary],
    "the standby loses its power": [standby],
    "both lose their power": lab.guests,
    "the link is cut": [],
  })
  if (victims.length === 0) await standby.setCable("silent")
  await Promise.all(victims.map((guest) => guest.cutPower()))
  standby.disk.repair()
  await sleep(victims.length === 2 ? 0 : noticed)
  if (!victims.includes(primary)) await ledger.served(primary)
  await standby.setCable("plugged")
  await lab.onBoth((guest) => guest.boot())
}

/** Writes this many MB of new data, and frees them again. */
async function writeBulk(primary: Guest, size: number): Promise<void> {
  const file = `${dataDirectory}/bulk`
  await primary.run(
    `yes $(date +%N) | dd of=${file} bs=1M count=${size} iflag=fullblock conv=fsync && rm ${file}`,
  )
}
