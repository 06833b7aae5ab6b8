/**
 * An operator's own DRBD device, with the files and commands of docs/how-to/set-up/redis-drbd.md. The writer of the
 * seeded run uses it. The spare disks have a volatile cache, and the root disks keep working.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { blocksBelow } from "../../support/pages/pages.ts"
import type { Guest } from "./guest.ts"
import type { Lab } from "./lab.ts"
import { dataDirectory, installUnit, Ledger } from "./ledger.ts"
import { virtualIp } from "./service.ts"

const [toml = "", settings = "", preparation = ""] = blocksBelow(
  "docs/how-to/set-up/redis-drbd.md",
  "## DRBD",
).map(({ text }) => text.replaceAll("/dev/sdb", "/dev/vdb"))
const [onBoth = "", onOne = ""] = preparation.split("\n")

const writer = '[[service.resource]]\nkind = "systemd"\nname = "writer"\nunit = "writer.service"\n'
const service = `${toml.replace("/srv/data", dataDirectory).replace("10.0.0.64", virtualIp)}\n${writer}`

/** Time in ms in which a wrong promotion would have come. */
const longEnough = 45_000

type Say = (text: string) => void

export async function runOwnDevice(lab: Lab, say: Say): Promise<void> {
  await prepare(lab)
  await checkCommonSection(lab.a1)
  say("     the section common is judged like the resource's own settings")
  await lab.a1.run("quorumbeat config apply /srv/next.toml --yes")
  const ledger = new Ledger(lab)
  try {
    for (const [text, step] of Object.entries(steps)) {
      const primary = await settled(lab, ledger)
      await step({ lab, ledger, primary, standby: lab.other(primary) })
      await settled(lab, ledger)
      say(`     ${text}`)
    }
  } finally {
    ledger.close()
  }
}

/** Leaves the device empty and down. */
export async function createDevice(lab: Lab): Promise<void> {
  await lab.onBoth(async (guest) => {
    await installUnit(guest)
    // An emulated machine may need more than half a second to answer DRBD's ping.
    // By default, its first sync would take a quarter of an hour.
    const input = settings
      .replace("ping-int 2;", "ping-int 2; ping-timeout 15;")
      .replace("disk {", "disk { c-plan-ahead 0; resync-rate 200M; c-min-rate 0;")
    await guest.run(
      `cat >/etc/drbd.d/data.res && mkdir ${dataDirectory} && modprobe drbd && ${onBoth}\nsync`,
      { input },
    )
  })
}

async function prepare(lab: Lab): Promise<void> {
  const { a1 } = lab
  await createDevice(lab)
  const fill = `mount /dev/drbd0 /mnt && /lab/writer prepare /mnt && umount /mnt`
  await a1.run(onOne.replace("&& drbdadm down", `&& ${fill} && drbdadm down`))
  const next = `awk '/^version/ { $3 += 1 } 1' /etc/quorumbeat/cluster.toml >/srv/next.toml`
  await a1.run(`${next} && cat >>/srv/next.toml`, { input: `\n${service}` })
}

async function checkCommonSection(guest: Guest): Promise<void> {
  const file = "/etc/drbd.d/global_common.conf"
  const wrong = "common { net { after-sb-1pri discard-secondary; } }"
  const { status, text } = await guest.attempt(
    `cp ${file} /srv/common; echo '${wrong}' >${file}; quorumbeat config check /srv/next.toml --resources`,
  )
  await guest.run(`cp /srv/common ${file} && sync`)
  if (status === 0 || !text.includes("after-sb-1pri")) throw new Error(`${wrong} was accepted: ${text}`)
}

/** Waits until the pair is healthy, and checks the data. Returns the primary. */
export async function settled(lab: Lab, ledger: Ledger): Promise<Guest> {
  await ledger.verify(await ledger.served())
  await lab.onBoth((guest) =>
    guest.until("is in sync", "grep -q 'ro:[A-Za-z/]*Primary.* ds:UpToDate/UpToDate' /proc/drbd"),
  )
  await lab.healthy()
  const primary = await ledger.served()
  await ledger.verify(primary)
  return primary
}

interface Scene {
  readonly lab: Lab
  readonly ledger: Ledger
  readonly primary: Guest
  readonly standby: Guest
}

/** Boots a guest alone, and throws if it becomes the primary. */
async function staysSecondary(guest: Guest): Promise<void> {
  await guest.boot()
  await guest.until("has its disk", "grep -q ds:Consistent /proc/drbd")
  await sleep(longEnough)
  await guest.run("! grep ro:Primary /proc/drbd")
}

export async function cutOffPrimary({ ledger, primary, standby }: Scene): Promise<void> {
  await primary.setCable("silent")
  await ledger.served(standby)
  await primary.until("has stopped", "! grep -q ro:Primary /proc/drbd")
  await primary.setCable("plugged")
}

/** By what each one shows. */
const steps: Readonly<Record<string, (scene: Scene) => Promise<void>>> = {
  "a primary that was cut off has acknowledged nothing more, and has rejoined": cutOffPrimary,

  async "a standby has caught up by itself after its primary was restarted alone"({
    ledger,
    primary,
    standby,
  }) {
    await standby.cutPower()
    await ledger.served(primary)
    await primary.run("quorumbeat service stop files")
    await primary.until("has stopped", "! grep -q ro:Primary /proc/drbd")
    await primary.run("quorumbeat service start files")
    await ledger.served(primary)
    await standby.boot()
  },

  async "a primary without its disk has handed over, and that disk was not promoted after a power cut"(
    scene,
  ) {
    const { lab, ledger, primary, standby } = scene
    primary.spare.mode = "fails"
    await ledger.served(standby)
    await primary.run("! quorumbeat check")
    await lab.onBoth((guest) => guest.cutPower())
    await staysSecondary(primary)
    await standby.boot()
  },

  async "after a power cut of both, a standby with a volatile cache has waited for the primary"(scene) {
    const { lab, ledger, primary, standby } = scene
    standby.spare.flushTime = 150
    for (let reports = 0; reports < 3; reports += 1) await ledger.nextReport("overwrite")
    await lab.onBoth((guest) => guest.cutPower())
    await staysSecondary(standby)
    await primary.boot()
  },
}

/** SPEC DR5, DR6. The operator chooses a reverted disk, although the primary has acknowledged more. */
export async function revertOwnDevice(lab: Lab, say: Say): Promise<void> {
  await prepare(lab)
  await lab.a1.run("quorumbeat config apply /srv/next.toml --yes")
  const ledger = new Ledger(lab)
  const first = await settled(lab, ledger)
  const [primary, standby] = [lab.other(first), first]
  const snapshot = standby.spare.snapshot()
  await first.run(`quorumbeat service move files ${primary.name}`)
  await ledger.served(primary)
  await settled(lab, ledger).finally(() => ledger.close())
  await standby.cutPower()
  await primary.run(`echo on one disk only >${dataDirectory}/last && sync ${dataDirectory}/last`)
  await primary.run("quorumbeat service stop files")
  standby.spare.revert(snapshot)
  await standby.boot()
  await standby.until("finds its disk reverted", "journalctl -u quorumbeat | grep -q 'earlier generation'")
  await primary.until("accepts the loss", `quorumbeat service accept-loss files ${standby.name} --yes`)
  await primary.run("quorumbeat service start files")
  await standby.until("is the primary", "grep -q ro:Primary /proc/drbd")
  await primary.until("asks the operator", "quorumbeat status | grep 'drbdadm create-md data'")
  await primary.run("grep -qa 'on one disk only' /dev/vdb")
  await primary.run("drbdadm down data && drbdadm create-md --force data && drbdadm up data")
  await primary.until("has a copy", "grep -q 'ro:Secondary/Primary ds:UpToDate/UpToDate' /proc/drbd")
  say("     a reverted disk was recognised, and the other kept its writes until the operator gave them up")
}
