/** A service with a mirrored directory, as the cases see it from outside. */
import { waitFor } from "../../support/cluster/waiting.ts"
import { type Guest, patience } from "./guest.ts"
import type { Lab } from "./lab.ts"

export const virtualIp = "10.0.0.50"

/** The first group is this node's role. */
const mirrored = /cs:Connected ro:(Primary|Secondary)\/(?!\1)\w+ ds:UpToDate\/UpToDate C r/

export class MirroredService {
  readonly lab: Lab
  readonly name: string
  readonly images: string

  constructor(lab: Lab, name: string) {
    this.lab = lab
    this.name = name
    this.images = `/var/lib/quorumbeat-mirrors/${name}`
  }

  /** `options` name the program and its data. */
  async add(options: string): Promise<Guest> {
    await this.lab.a1.run(
      `quorumbeat service add ${this.name} --ip ${virtualIp}/24 ${options} --shared-data no --yes`,
    )
    return await this.settled()
  }

  /** Waits until both copies are in sync and the status is healthy. Returns the primary. */
  async settled(): Promise<Guest> {
    await this.#inSync()
    for (const guest of this.lab.guests)
      if ((await guest.run(`ls ${this.images}`, { isQuiet: true })).includes("diverged"))
        throw new Error(`${guest.name} has set its copy aside as diverged`)
    await this.lab.healthy()
    const primary = await this.#inSync()
    const { status } = await this.lab
      .other(primary)
      .attempt("grep ^/dev/drbd /proc/mounts", { isQuiet: true })
    if (status !== 1) throw new Error("the mirror is mounted on the standby")
    return primary
  }

  /** Compares the images byte for byte, while the file system on them is frozen. */
  async compareImages(primary: Guest): Promise<void> {
    await primary.run(`fsfreeze --freeze ${this.images}/mnt`)
    const [one, other] = await this.lab.onBoth((guest) =>
      guest.run(`dd if=${this.images}/data.img bs=1M iflag=direct status=none | md5sum`),
    )
    await primary.run(`fsfreeze --unfreeze ${this.images}/mnt`)
    if (one !== other) throw new Error("both images are called up to date, but they differ")
  }

  #inSync(): Promise<Guest> {
    let states: readonly string[] = []
    const instead = (): string => states.map((state) => /cs:.*/.exec(state)?.[0] ?? "no device").join("; ")
    return waitFor({ what: "both copies in sync", limit: patience, interval: 1_000, instead }, async () => {
      states = await this.lab.onBoth(
        async (guest) => (await guest.attempt("cat /proc/drbd", { isQuiet: true })).text,
      )
      const roles = states.map((state) => mirrored.exec(state)?.[1])
      return roles.includes("Secondary") ? this.lab.guests[roles.indexOf("Primary")] : undefined
    })
  }
}
