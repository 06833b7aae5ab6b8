/**
 * Two virtual machines with a disk that DRBD replicates, as docs/how-to/set-up/redis-drbd.md describes it: the same files and commands. The
 * service is moved, and its primary loses its power and then its cable. A file that was written before must exist each time.
 */
import { readFileSync } from "node:fs"
import { resolve } from "node:path"
import { PairedMachine } from "./pair.ts"
import { clusterFiles } from "./pair-files.ts"
import { makePairImage } from "./pair-image.ts"

const manual = readFileSync(resolve(import.meta.dirname, "../../docs/how-to/set-up/redis-drbd.md"), "utf8")
const [, section = ""] = /\n## DRBD\n([\s\S]*?)\n## /.exec(manual) ?? []
const [service = "", settings = "", preparation = ""] = [...section.matchAll(/```\w*\n([\s\S]*?)```/g)].map(
  ([, text]) => text,
)
const [onBoth = "", onOne = ""] = preparation.split("\n")

const isPrimary = "grep -q ' /srv/data ext4 ' /proc/mounts && ip address | grep -q 10.0.0.64"
const key = "--key /etc/quorumbeat/$(uname -n).key"
// Real-time processes leave too little time for others in software emulation.
const startAgent = `quorumbeat agent ${key} --scheduling none 2>>/var/lib/agent.log &`

/** `say` gets each step that succeeded, and `told` each command. Fails with the first step that does not. */
export async function replicateDisk(
  workplace: string,
  say: (text: string) => void,
  reported: (text: string) => void,
): Promise<void> {
  const files = { ...clusterFiles(workplace, service), "etc/drbd.d/data.res": settings }
  const image = await makePairImage(workplace, { modules: ["drbd"], fetched: ["drbd-utils"], files })
  const machines = [1, 2].map((number) => new PairedMachine(number === 1 ? 1 : 2, image, workplace, reported))
  const [a1, a2] = machines
  if (a1 === undefined || a2 === undefined) return
  try {
    await begin(a1, a2)
    say("     a1 runs the service, and a2 has a copy")
    await a2.run("cp /dev/sdb /var/lib/snapshot && sync")
    await move(a1, a2)
    say("     moved to a2")
    await cutPower(a2, a1)
    say("     a1 took over after a power failure, and a2 returned as a replica")
    await move(a1, a2)
    await pullCable(a2, a1)
    say("     a1 took over without the cable of a2, which returned as a replica")
    await a2.until("has the service back", isPrimary)
    await isFollowed(a2, a1)
    await move(a2, a1)
    await revertDisk(a1, a2)
    say("     the reverted disk of a2 was recognised, and a1 kept its writes until the operator gave them up")
  } catch (cause) {
    for (const machine of machines)
      say(await machine.run("cat /proc/drbd; tail -n 50 /var/lib/agent.log").catch(String))
    throw cause
  } finally {
    await Promise.all(machines.map((machine) => machine.cutPower()))
  }
}

async function begin(first: PairedMachine, second: PairedMachine): Promise<void> {
  const both = [first, second]
  await Promise.all(both.map((machine) => machine.boot()))
  for (const machine of both) await machine.run(`quorumbeat init ${key} && ${onBoth}`)
  await first.run(onOne)
  await first.run("quorumbeat config check /etc/quorumbeat/cluster.toml --resources")
  for (const machine of both) await machine.run(startAgent)
  await first.until("is the primary", isPrimary)
  await isFollowed(first, second)
}

async function move(from: PairedMachine, to: PairedMachine): Promise<void> {
  await write(from, "before a move")
  await from.run(`quorumbeat service move files ${to.name}`)
  await to.until("is the primary", isPrimary)
  await isFollowed(to, from)
}

async function cutPower(primary: PairedMachine, other: PairedMachine): Promise<void> {
  await write(primary, "before the power failure")
  await primary.cutPower()
  await other.until("took over", isPrimary)
  await write(other, "after the power failure")
  await primary.boot()
  await primary.run(startAgent)
  await isFollowed(other, primary)
}

async function pullCable(primary: PairedMachine, other: PairedMachine): Promise<void> {
  await write(primary, "before the cable was pulled")
  await primary.plug("off")
  // DRBD holds this write back, and the file system can be unmounted all the same.
  await primary.run("(echo lost >/srv/data/lost; sync) &")
  await other.until("took over", isPrimary)
  await write(other, "after the cable was pulled")
  await primary.until("has ended", "! grep -q ro:Primary /proc/drbd && ! grep -q /srv/data /proc/mounts")
  await primary.plug("on")
  await isFollowed(other, primary)
  await other.run("[ ! -e /srv/data/lost ]")
}

/** SPEC DR5, DR6. The operator chooses the reverted disk, although the primary has acknowledged more. */
async function revertDisk(primary: PairedMachine, other: PairedMachine): Promise<void> {
  for (const machine of [primary, other]) await machine.run("! grep 'earlier generation' /var/lib/agent.log")
  await other.cutPower()
  await write(primary, "on one disk only")
  await primary.run("quorumbeat service stop files")
  await other.boot()
  await other.run("cp /var/lib/snapshot /dev/sdb && sync")
  await other.run(startAgent)
  await other.until("finds its disk reverted", "grep -q 'earlier generation' /var/lib/agent.log")
  await primary.until("accepts the loss", `quorumbeat service accept-loss files ${other.name} --yes`)
  await primary.run("quorumbeat service start files")
  await other.until("is the primary", isPrimary)
  await primary.until("asks the operator", "quorumbeat status | grep 'drbdadm create-md data'")
  await primary.run(
    "grep -q 'cs:StandAlone.* ds:\\(UpToDate\\|Consistent\\)' /proc/drbd && grep -qa 'on one disk only' /dev/sdb",
  )
  await primary.run("drbdadm down data && drbdadm create-md --force data && drbdadm up data")
  await isFollowed(other, primary)
}

/** The primary tells when writes wait for no other node, and when they do again. */
async function isFollowed(primary: PairedMachine, replica: PairedMachine): Promise<void> {
  await replica.until("has a copy", "grep -q 'ro:Secondary/Primary ds:UpToDate/UpToDate' /proc/drbd")
  const last = "grep -o 'service-alone\\|service-in-sync' /var/lib/agent.log | tail -n 1"
  await primary.until("writes wait for both", `[ "$(${last})" != service-alone ]`)
}

/** Each file that was written so far has to be there. */
async function write(machine: PairedMachine, text: string): Promise<void> {
  written.push(text)
  await machine.run(`echo ${text} >>/srv/data/lines && sync`)
  const found = (await machine.run("cat /srv/data/lines")).trim().split(/\r?\n/)
  if (found.join() !== written.join()) throw new Error(`${machine.name} has ${found}, expected ${written}`)
}
const written: string[] = []
