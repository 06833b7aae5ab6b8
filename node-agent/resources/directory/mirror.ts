/**
 * A mirrored directory (SPEC MD): DRBD on an image that the agent makes, formats and mounts by itself. The
 * rules of the replication are in `../drbd/replica.ts`.
 */
import { createHmac } from "node:crypto"
import { join } from "node:path"
import type { ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { type InstanceDetails, noSpace, type Position } from "../../core/step/replica.ts"
import { readOptional } from "../../host/kernel/optional-files.ts"
import { noTimeLimit } from "../../host/programs/outcome.ts"
import type { DriverContext, Right } from "../context.ts"
import { driverProblem, type Endpoints, endpoint, usedMinors } from "../drbd/commands.ts"
import { Records, storeLine } from "../drbd/records.ts"
import { DrbdReplica, noData, realKernel } from "../drbd/replica.ts"
import type { DiskState } from "../drbd/state.ts"
import { deviceNumber, hasKernelServer } from "../drbd/users.ts"
import type { Operations, Peer, Reinit, RoleFinding } from "../replica.ts"
import type { DirectoryResource } from "./description.ts"
import {
  dataImage,
  Image,
  kernelProblem,
  limitDirtyPages,
  metadataSize,
  type SetAside,
  sizeOfDevice,
  storageProblem,
} from "./image.ts"
import { Mounts } from "./mounts.ts"
import { OwnerWatch } from "./owners.ts"
import { cover, giveBack, hasFiles, takeIn } from "./paths.ts"
import {
  installHelper,
  isLinked,
  removeLinks,
  resyncFile,
  resyncStates,
  resyncVerdict,
} from "./resync-check.ts"
import { offsetOf, readStamp, type Stamp, Stamper } from "./stamp.ts"

/** Time in ms between two rounds of the work that is not urgent. */
const choreInterval = 5_000

export class Mirror extends DrbdReplica {
  readonly operations: Operations
  #config: DirectoryResource
  /** DRBD's name for the resource. */
  readonly #name: string
  readonly #image: Image
  readonly #mounts: Mounts
  readonly #owners = new OwnerWatch()
  /** Only on the primary. */
  #stamper: Stamper | undefined
  /** In MB: the size of the device when the file system was last made to fill it. */
  #filled = 0
  #choresAt = Number.NEGATIVE_INFINITY
  /** Programs have written since the room was last measured. */
  #isRoomDue = true
  /** DRBD's primary only reads the data out for a release, and serves nobody. */
  #isReleasing = false

  constructor(config: DirectoryResource, context: DriverContext, kernel = realKernel) {
    super(config, context, new Records(join(config.images, "record.")), kernel)
    this.#config = config
    this.#name = `quorumbeat-${context.service}`
    this.#image = new Image(config, this.tools)
    this.#mounts = new Mounts(config, this.tools)
    const inUse = (): Promise<never> =>
      Promise.reject(new Error("its programs use the mirror, so the whole service has to stop and start"))
    this.operations = {
      checkRestart: async () => (this.look().isPrimary ? inUse() : undefined),
      restart: (right, signal) => (right === undefined ? this.start(signal) : inUse()),
      reopen: inUse,
      reinit: (_primary, how, signal) => this.#replaceImage(how, "replaced", signal),
      release: (signal) => this.#release(signal),
    }
  }

  configure(config: ResourceConfig): void {
    this.#config = config as DirectoryResource
    this.#choresAt = Number.NEGATIVE_INFINITY
  }

  override async monitor(): Promise<RoleFinding> {
    return this.#isReleasing ? { kind: "replica" } : await super.monitor()
  }

  async details(): Promise<InstanceDetails> {
    const diverged = this.#image.lastSetAside("diverged")
    const path = diverged ?? this.#image.lastSetAside("replaced")
    return path === undefined ? {} : { diverged: { path, isAcknowledged: diverged !== undefined } }
  }

  /** Another resource may have the minor, and must then be left alone. */
  protected get minors(): readonly number[] {
    const { minor, images } = this.#config
    return isLinked(`minor-${minor}`, images) ? [minor] : []
  }

  protected get portText(): string {
    return `TCP port ${this.#config.port}`
  }

  protected get secrets(): number {
    return this.context.replicationPasswords().length
  }

  protected get mayGiveUpWrites(): boolean {
    return this.context.isGated === true || !hasKernelServer()
  }

  protected async setUp(signal: AbortSignal): Promise<void> {
    const { images, minor, size } = this.#config
    const problem = kernelProblem() ?? (await driverProblem()) ?? storageProblem(images)
    if (problem !== undefined) throw new Error(problem)
    if (readOptional("/proc/drbd") === undefined) await this.tools.change(["modprobe", "drbd"], signal)
    // An interrupted start may have left the resource without a disk.
    if (usedMinors().includes(minor)) await this.drbd.down(this.#name)
    if (usedMinors().includes(minor)) throw new Error(`another resource of DRBD has /dev/drbd${minor}`)
    await this.#image.detach()
    if (!this.#image.exists) await this.#image.create(size, this.drbd, signal)
    await this.#growImage()
    await installHelper(this.#helperNames, images, this.tools)
    const { data, meta } = await this.#image.attach(signal)
    await this.drbd.attach(this.#name, minor, data, meta, signal)
    limitDirtyPages(deviceNumber(minor))
  }

  protected async tearDown(): Promise<void> {
    const { minor } = this.#config
    this.#stamper = undefined
    for (const topic of ["room", noSpace, "resize", "errors"]) this.shown.set(topic, undefined)
    if (this.look().isPrimary) await this.#mounts.unmount(() => this.drbd.demote(minor), this.context.log)
    if (this.look().isUp) await this.part()
    if (usedMinors().includes(minor)) await this.drbd.down(this.#name)
    await this.#image.detach()
    if (this.minors.length > 0) await removeLinks(this.#helperNames)
  }

  protected async connect(attempt: number, discards: boolean): Promise<void> {
    const passwords = this.context.replicationPasswords()
    const password = passwords[attempt % passwords.length] ?? ""
    // DRBD takes at most 63 characters.
    const secret = createHmac("sha256", password).update(this.#name).digest("hex").slice(0, 48)
    const ends = this.#endpoints
    if (ends === undefined) throw new Error("the other node is not known here yet")
    await this.records.set("endpoints", ends.join(" "))
    await this.drbd.connect(this.#name, ends, secret, discards)
  }

  protected disconnect(): Promise<void> {
    const [own = "", peer = ""] = this.records.get("endpoints").split(" ")
    return this.drbd.disconnect([own, peer])
  }

  protected async storedPosition({ isUsable }: DiskState): Promise<Position> {
    if (!isUsable) return (await this.#isNew()) ? this.#positionOfOriginals() : noData
    const stamp = await this.#readStamp()
    if (resyncVerdict(this.#beforeResync, stamp) === "mixed") return noData
    return stamp.epoch === "0" ? this.#positionOfOriginals() : { epoch: stamp.epoch, offset: offsetOf(stamp) }
  }

  protected writtenOffset(epoch: string | undefined): number {
    const stamp = this.#stamper?.written
    return stamp !== undefined && (epoch ?? stamp.epoch) === stamp.epoch ? offsetOf(stamp) : 0
  }

  /** The epoch is in the data before the peer connects, so a peer that is in sync has it (SPEC RS9). */
  protected async becomePrimary(right: Right, signal: AbortSignal): Promise<void> {
    const { images, minor, paths } = this.#config
    const isNew = !this.look().isUsable && (await this.#isNew())
    if (isNew) await this.drbd.promoteNew(minor, right, signal)
    else await this.#promoteCopy(right, signal)
    const stamper = new Stamper(this.tools, this.#mounts.root, await this.#readStamp())
    if (this.#beforeResync !== resyncStates.checked) await storeLine(resyncFile(images), resyncStates.checked)
    await this.#mounts.mount(signal)
    for (const path of paths) await takeIn(this.#mounts.root, path, this.tools, signal)
    await this.#mounts.bind(signal)
    await stamper.write(right.epoch, this.look())
    this.#stamper = stamper
    this.#filled = 0
    this.#isRoomDue = true
  }

  /** The old image is kept, so no operator has to decide. */
  protected async replaceDiverged(_primary: Peer, signal: AbortSignal): Promise<void> {
    if (await this.#isNew()) throw new Error("DRBD does not connect; the kernel's log says why")
    await this.#replaceImage("beside", "diverged", signal)
  }

  protected override look(): DiskState {
    const state = super.look()
    this.#stamper?.see(state)
    return state
  }

  protected override failure(state: DiskState): string | undefined {
    return super.failure(state) ?? (state.isPrimary ? this.#mounts.problem() : undefined)
  }

  protected async tend(state: DiskState): Promise<void> {
    if (state.hasLostDisk) return
    if (state.isPrimary) {
      // A new control process has found the primary running.
      this.#stamper ??= new Stamper(this.tools, this.#mounts.root, await this.#readStamp())
      if (await this.#stamper.tend(this.look(), performance.now())) this.#isRoomDue = true
    } else if (state.isReceiving && state.isUsable) await this.#checkResync()
    if (performance.now() - this.#choresAt < choreInterval) return
    this.#choresAt = performance.now()
    await this.#chores(this.look())
  }

  async #chores(state: DiskState): Promise<void> {
    const { minor, paths, owners } = this.#config
    this.shown.set("owners", this.#owners.note(owners))
    if (state.isReceiving)
      await this.#noting("originals", "its own files are not set aside", async () => {
        for (const path of paths) await cover(path)
      })
    await this.#noting("holes", "its image is not fully allocated", () => this.#image.fillHoles())
    await this.#growImage()
    // The nodes' addresses have changed. A primary connects again by itself, and a replica is restarted.
    if (state.isWaiting && this.records.get("endpoints") !== this.#endpoints?.join(" ")) await this.part()
    if (!state.isPrimary || state.isSuspended) return
    await this.#noting("resize", "its file system cannot grow", () => this.#fillImage(state))
    this.shown.set("errors", this.#mounts.errors())
    if (this.#isRoomDue) {
      const { isFull, ...note } = await this.#mounts.room(sizeOfDevice(`drbd${minor}`))
      this.shown.set(noSpace, isFull ? note : undefined)
      this.shown.set("room", isFull ? undefined : note)
    }
    this.#isRoomDue = false
  }

  /** DRBD takes the size of the smaller image. */
  async #fillImage({ isMirrored }: DiskState): Promise<void> {
    const { minor } = this.#config
    if (isMirrored && sizeOfDevice(`drbd${minor}`) < (await this.#image.size())) await this.drbd.grow(minor)
    const size = sizeOfDevice(`drbd${minor}`)
    if (size === this.#filled) return
    await this.tools.change(["resize2fs", this.#mounts.device], undefined, noTimeLimit)
    this.#filled = size
    this.#isRoomDue = true
  }

  /** An image that cannot grow keeps working at its old size. */
  #growImage(): Promise<void> {
    return this.#noting("growth", "its image cannot grow", () => this.#image.grow(this.#config.size))
  }

  async #noting(topic: string, text: string, chore: () => Promise<void>): Promise<void> {
    const note = await chore().then(
      () => undefined,
      (cause) => ({ effect: "fault", text: `${text}: ${reasonOf(cause)}` }) as const,
    )
    this.shown.set(topic, note)
  }

  /** SPEC MD6. */
  async #checkResync(): Promise<void> {
    const saved = this.#beforeResync
    if (saved === resyncStates.checked) return
    const verdict = resyncVerdict(saved, await this.#readStamp())
    if (verdict === "pending" || !this.look().isUsable) return
    if (verdict === "mixed") {
      this.context.log("this copy or the other one was reverted to a snapshot, so every block is compared")
      await this.drbd.resyncAll(this.#config.minor)
    }
    const next = verdict === "mixed" ? resyncStates.complete : resyncStates.checked
    await storeLine(resyncFile(this.#config.images), next)
  }

  async #promoteCopy(right: Right | undefined, signal: AbortSignal): Promise<void> {
    const saved = this.#beforeResync
    if (saved !== resyncStates.checked && resyncVerdict(saved, await this.#readStamp()) === "mixed")
      throw new Error("its copy was reverted to a snapshot, and has not been compared with the other since")
    await this.promoteDisk(right, signal)
  }

  async #replaceImage(how: Reinit, why: SetAside, signal: AbortSignal): Promise<void> {
    if (how === "beside")
      await this.#image.needRoom(this.#config.size + metadataSize).catch((cause) => {
        const command = `quorumbeat service reinit ${this.context.service} ${this.#self} --delete-first`
        throw new Error(`the old copy is kept, and ${reasonOf(cause)}. Make room, or run ${command}`)
      })
    await this.stop(signal)
    if (how === "delete-first") await this.#image.delete()
    else if (this.#image.exists)
      this.context.log(`the old copy is kept in ${await this.#image.setAside(why)}`)
    await this.start(signal)
  }

  /** SPEC MD4. This node is alone in the in-sync set, so it may be DRBD's primary without a right. */
  async #release(signal: AbortSignal): Promise<string> {
    const { images, paths } = this.#config
    const returned: string[] = []
    await this.start(signal)
    if (!(await this.#isNew()))
      await this.changing(async () => {
        this.#isReleasing = true
        try {
          await this.#promoteCopy(undefined, signal)
          await this.#mounts.mount(signal)
          for (const path of paths)
            if (await giveBack(this.#mounts.root, path, this.tools, signal)) returned.push(path)
        } finally {
          await this.tearDown().finally(() => {
            this.#isReleasing = false
          })
        }
      })
    await this.stop(signal)
    if (returned.length === 0) return "Its files were never moved. Keep the images of the other node."
    return `The data is in ${returned.join(", ")}. Delete ${images} on both nodes when you no longer need the images.`
  }

  /** Before the first start, the node with the files to copy in is the one that has data. */
  #positionOfOriginals(): Position {
    const { source, paths } = this.#config
    const isSource = source === undefined ? paths.some(hasFiles) : source === this.#self
    return isSource ? { epoch: "0", offset: 1 } : noData
  }

  async #isNew(): Promise<boolean> {
    return (await this.drbd.generations(this.#config.minor)).isNew
  }

  #readStamp(): Promise<Stamp> {
    return readStamp(this.tools, dataImage(this.#config.images))
  }

  /** A missing file counts as an unreadable stamp, so every block is compared. */
  get #beforeResync(): string {
    return readOptional(resyncFile(this.#config.images))?.split("\n")[0] ?? ""
  }

  get #self(): string {
    return this.context.environment.QUORUMBEAT_NODE ?? ""
  }

  get #helperNames(): readonly string[] {
    return [this.#name, `minor-${this.#config.minor}`]
  }

  get #endpoints(): Endpoints | undefined {
    const self = this.context.nodes().find(({ name }) => name === this.#self)
    const [own, peer] = [self?.links[0]?.host, this.peer?.links[0]?.host]
    if (own === undefined || peer === undefined) return undefined
    return [endpoint(own, this.#config.port), endpoint(peer, this.#config.port)]
  }
}
