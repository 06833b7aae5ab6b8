/**
 * Two guests, a1 and a2, and a real witness on one bridge. This process is at 10.0.0.254, as the witness's machine and
 * as the client. It must have network and mount namespaces of its own, so the guests reach nothing else.
 */

import { execFileSync } from "node:child_process"
import { rmSync } from "node:fs"
import { join } from "node:path"
import { Child, run } from "../../support/cluster/child.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import type { Workplace } from "../../support/cluster/workplace.ts"
import type { Kernel } from "./debian.ts"
import { Guest, patience, type Snapshot } from "./guest.ts"
import { bootImage, makeRootDisk } from "./root-disk.ts"

export interface LabSnapshot {
  readonly guests: readonly Snapshot[]
  /** A copy of the witness's state directory. */
  readonly witness: string
}

const witnessUrl = "https://10.0.0.254:8787"
const witnessState = "/var/lib/quorumbeat-witness"
/** An emulated processor stalls for longer than the profile `relaxed` allows. */
const timings = {
  retransmit_ms: 600,
  lease_ms: 3_500,
  gather_wait_ms: 800,
  voice_ttl_ms: 15_000,
  mandate_ttl_ms: 15_000,
}
const tolerances =
  "[links]\\njitter_ms = 4000\\njitter_critical_ms = 4000\\nrtt_ms = 4000\\nloss_ppm = 1000000\\n[clock]\\nlimit_ms = 60000"

export class Lab {
  readonly a1: Guest
  readonly a2: Guest
  readonly guests: readonly Guest[]
  readonly workplace: Workplace
  #witness: Child | undefined
  #snapshots = 0

  private constructor(workplace: Workplace, root: string, kernel: Kernel) {
    const files = { ...bootImage(kernel, workplace.directory), root }
    this.workplace = workplace
    this.a1 = new Guest(1, files, workplace.directory)
    this.a2 = new Guest(2, files, workplace.directory)
    this.guests = [this.a1, this.a2]
  }

  /** The guests are still off. */
  static async create(workplace: Workplace, kernel: Kernel): Promise<Lab> {
    const network = [
      ...[
        "link add lan address 52:54:00:00:00:fe type bridge",
        "address add 10.0.0.254/24 dev lan",
        "link set lan up",
      ],
      ...["a1", "a2"].flatMap((name) => [`tuntap add ${name} mode tap`, `link set ${name} master lan up`]),
    ]
    execFileSync("ip", ["-batch", "-"], { input: network.join("\n") })
    // The witness's commands look for its files in the usual place.
    execFileSync("mount", ["-t", "tmpfs", "none", "/var/lib"])
    return new Lab(workplace, await makeRootDisk(workplace), kernel)
  }

  other(guest: Guest): Guest {
    return guest === this.a1 ? this.a2 : this.a1
  }

  onBoth<T>(act: (guest: Guest) => Promise<T>): Promise<T[]> {
    return Promise.all(this.guests.map(act))
  }

  /** From the next boot on. */
  useKernel(kernel: Kernel): void {
    const image = bootImage(kernel, this.workplace.directory)
    for (const guest of this.guests) guest.files = { ...guest.files, ...image }
  }

  /** While the guests are apart, each still reaches the witness and the client. */
  async setApart(isApart: boolean): Promise<void> {
    await this.onBoth((guest) =>
      run(["bridge", "link", "set", "dev", guest.name, "isolated", isApart ? "on" : "off"]),
    )
  }

  /** Boots the guests, and makes the README's pair of them, with a witness on a machine of the user's. */
  async form(): Promise<void> {
    await Promise.all([this.#startWitness(), this.onBoth((guest) => guest.boot())])
    const [invitation] = /\S{100,}/.exec(await this.#quorumbeat("witness", "invite")) ?? []
    await this.join(this.a2, `init ${invitation} --cluster office --site north`)
    const keys = Object.entries(timings).map(([key, value]) => `${key} = ${value}`)
    const edits = [
      "/^profile\\|_ttl_ms/d",
      '/^cluster =/a profile = "relaxed"',
      `/^.timings/a ${keys.join("\\n")}`,
      `$a ${tolerances}`,
    ]
    const slower = `sed -i ${edits.map((edit) => `-e '${edit}'`).join(" ")} /etc/quorumbeat/cluster.toml`
    await this.onBoth((guest) => guest.run(`${slower} && systemctl start quorumbeat`))
    await this.healthy()
  }

  /** The other guest runs `invitation`, a command that prints a token and waits until it has been used. */
  async join(guest: Guest, invitation: string): Promise<void> {
    const member = this.other(guest)
    const log = `/run/invitation-${Date.now()}.log`
    const waiting = member.run(`quorumbeat ${invitation} --yes >${log} 2>&1 || ! cat ${log}`)
    const printed = member.until("prints a token", `grep -o 'quorumbeat join .*' ${log}`)
    await Promise.all([waiting, printed.then((command) => guest.run(command))])
  }

  async healthy(limit = patience): Promise<void> {
    // A check takes processor time from an agent that is starting.
    const check = "[ -S /run/quorumbeat/agent.sock ] && quorumbeat check"
    await this.setClocks()
    for (const guest of this.guests) await guest.until("is healthy", check, limit)
  }

  /** Does the work of a time daemon. A guest's clock is right at its boot, and falls behind from then on. */
  async setClocks(): Promise<void> {
    await this.onBoth((guest) => guest.attempt(`date --set=@${Date.now() / 1000}`, { isQuiet: true }))
  }

  /** Adds what explains a failure to the guests' logs. */
  async logState(): Promise<void> {
    const command =
      "cat /proc/drbd; grep drbd /proc/mounts; ps -eo pid,stat,wchan:24,args | grep ' D'; quorumbeat status --all"
    await this.onBoth((guest) => guest.attempt(command, { limit: 30_000 }).catch(() => undefined))
  }

  /** What a power cut of both guests and the witness would leave now. All go on running. */
  async save(): Promise<LabSnapshot> {
    await this.onBoth((guest) => guest.run("sync"))
    const witness = join(this.workplace.directory, `witness-${++this.#snapshots}`)
    this.#witness?.signalGroup("SIGSTOP")
    execFileSync("cp", ["-a", witnessState, witness])
    this.#witness?.signalGroup("SIGCONT")
    return { guests: this.guests.map((guest) => guest.snapshot()), witness }
  }

  /** Returns when both guests take commands. */
  async restore({ guests, witness }: LabSnapshot): Promise<void> {
    await this.off()
    rmSync(witnessState, { recursive: true, force: true })
    execFileSync("cp", ["-a", witness, witnessState])
    // The nodes go back to the same instant, so the witness need not notice a restore (SPEC W23).
    execFileSync("find", [witnessState, "-name", "restore.json", "-delete"])
    for (const [index, guest] of this.guests.entries()) {
      await guest.revert(guests[index])
      await guest.setCable("plugged")
    }
    await this.setApart(false)
    await Promise.all([this.#startWitness(), this.onBoth((guest) => guest.boot())])
  }

  async off(): Promise<void> {
    await this.onBoth((guest) => guest.cutPower())
    await this.#witness?.stop(5_000)
  }

  async #startWitness(): Promise<void> {
    const program = [process.execPath, this.workplace.program, "witness", "serve", "--url", witnessUrl]
    const witness = new Child({
      name: "witness",
      program: [...program, "--allow-private-receivers"],
      logFile: join(this.workplace.directory, "witness.log"),
    })
    this.#witness = witness
    const listens = async (): Promise<true | undefined> =>
      (await run(["ss", "-Hltn", "sport = 8787"])) !== "" || undefined
    await waitFor(
      { what: "the witness", limit: patience, interval: 250, instead: () => witness.lastWords() },
      listens,
    )
  }

  #quorumbeat(...words: readonly string[]): Promise<string> {
    return run([process.execPath, this.workplace.program, ...words])
  }
}
