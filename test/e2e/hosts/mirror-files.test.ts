// The files of a mirrored directory, on a real ext4 with real loop devices. `test/vm/` adds DRBD.
import { execFileSync, spawn } from "node:child_process"
import { once } from "node:events"
import * as fs from "node:fs"
import { tmpdir } from "node:os"
import { basename, join } from "node:path"
import { afterEach, beforeEach, expect, test } from "vitest"
import type { DirectoryResource } from "../../../node-agent/resources/directory/description.ts"
import {
  dataImage,
  Image,
  kernelProblem,
  storageProblem,
} from "../../../node-agent/resources/directory/image.ts"
import { Mounts } from "../../../node-agent/resources/directory/mounts.ts"
import { copyOf, giveBack, takeIn, uncover } from "../../../node-agent/resources/directory/paths.ts"
import { helperScript, resyncFile } from "../../../node-agent/resources/directory/resync-check.ts"
import { firstStamp, readStamp, stampLine } from "../../../node-agent/resources/directory/stamp.ts"
import type { Drbd } from "../../../node-agent/resources/drbd/commands.ts"
import { Tools } from "../../../node-agent/resources/drbd/tools.ts"
import { contextOf, signal } from "../../support/driver-context.ts"

const run = (program: string, ...words: string[]) => execFileSync(program, words, { encoding: "utf8" })
const withoutDrbd = { createMetadata: async () => undefined } as unknown as Drbd

let [folder, disk, images, mounted, data] = ["", "", "", "", ""]
let tools: Tools
let image: Image

beforeEach(() => {
  folder = fs.mkdtempSync(join(tmpdir(), "quorumbeat-mirror-"))
  disk = join(folder, "disk")
  ;[images, mounted, data] = [join(disk, "images"), join(disk, "inside"), join(disk, "my data")]
  fs.mkdirSync(disk)
  run("mke2fs", "-q", "-t", "ext4", `${disk}.img`, "160M")
  run("mount", "-o", "loop", `${disk}.img`, disk)
  for (const path of [mounted, join(data, "sub")]) fs.mkdirSync(path, { recursive: true })
  fs.writeFileSync(join(data, "sub/rows"), "one")
  fs.chownSync(data, 123, 456)
  const limits = { startTimeout: 60_000, stopTimeout: 60_000, monitorTimeout: 60_000 }
  const config = { images, minor: 0, ...limits } as DirectoryResource
  tools = new Tools(config, contextOf(join(folder, "run")))
  image = new Image(config, tools)
})

afterEach(async () => {
  await image.detach()
  run("umount", "--lazy", disk)
  fs.rmSync(folder, { recursive: true })
})

const rowsIn = (path: string) => fs.readFileSync(join(path, "sub/rows"), "utf8")

test("[MD1] [MD2] an image is synchronous, takes no discards, and gets its holes filled", async () => {
  await image.create(32, withoutDrbd, signal)
  const file = dataImage(images)
  run("fallocate", "--punch-hole", "--offset", "16M", "--length", "8M", file)
  const loop = (await image.attach(signal)).data
  expect(run("lsattr", file).split(" ")[0]).toContain("S")
  expect(fs.statSync(file).blocks * 512).toBeGreaterThanOrEqual(32 << 20)
  expect(fs.readFileSync(`/sys/block/${basename(loop)}/queue/discard_max_bytes`, "utf8")).toBe("0\n")
  expect(await readStamp(tools, file)).toEqual(firstStamp)
  await image.grow(40)
  expect(run("blockdev", "--getsize64", loop).trim()).toBe(String(40 << 20))
  await expect(image.grow(400)).rejects.toThrow("MB are free")
})

test("[MD1] images are kept only on ext4", () => {
  expect(storageProblem(images)).toBeUndefined()
  expect(storageProblem("/dev/shm/images")).toContain("is on tmpfs")
})

test("[MD1] kernels before 6.1 are refused", () => {
  const versions = ["5.10.0-32-amd64", "6.0.12", "6.1.0-59-amd64", "6.12.1+deb13", "7.0-amd64"]
  expect(versions.filter((version) => kernelProblem(version) !== undefined)).toEqual(versions.slice(0, 2))
})

test("[MD3] an original is copied and renamed, and nothing can be written in its place", async () => {
  run("mkfifo", join(data, "pipe"))
  for (let round = 0; round < 2; round += 1) await takeIn(mounted, data, tools, signal)
  expect([rowsIn(copyOf(mounted, data)), rowsIn(`${data}.before-quorumbeat`)]).toEqual(["one", "one"])
  expect(fs.statSync(copyOf(mounted, data))).toMatchObject({ uid: 123, gid: 456 })
  expect(() => fs.writeFileSync(join(data, "beside"), "")).toThrow("EPERM")
  await uncover(data, { restoresOriginal: true })
  expect(rowsIn(data)).toBe("one")
})

test("[MD3] a directory that is in use stays where it is", async () => {
  const user = spawn("sleep", ["600"], {
    stdio: [fs.openSync(join(data, "sub/rows"), "r"), "ignore", "ignore"],
  })
  await expect(takeIn(mounted, data, tools, signal)).rejects.toThrow("still uses")
  user.kill()
  await once(user, "exit")
})

test("[MD3] a directory of which a part is mounted elsewhere, as in a container, stays where it is", async () => {
  fs.mkdirSync(join(disk, "elsewhere"))
  run("mount", "--bind", join(data, "sub"), join(disk, "elsewhere"))
  await expect(takeIn(mounted, data, tools, signal)).rejects.toThrow("still uses")
})

test("[MD3] the newest original is restored, although the name of an older one is free", async () => {
  fs.mkdirSync(`${data}.before-quorumbeat-2/old`, { recursive: true })
  await takeIn(mounted, data, tools, signal)
  await uncover(data, { restoresOriginal: true })
  expect(rowsIn(data)).toBe("one")
})

test("[MD3] an original whose copy does not fit is not renamed, and the next attempt begins again", async () => {
  run("dd", "if=/dev/urandom", `of=${data}/big`, "bs=1M", "count=90", "status=none")
  await expect(takeIn(mounted, data, tools, signal)).rejects.toThrow("No space left")
  expect(rowsIn(data)).toBe("one")
  fs.rmSync(join(data, "big"))
  await takeIn(mounted, data, tools, signal)
  expect(fs.readdirSync(copyOf(mounted, data))).toEqual(["sub"])
})

test("[MD4] a directory is given back, and what is written there then returns into the image", async () => {
  await takeIn(mounted, data, tools, signal)
  fs.writeFileSync(join(copyOf(mounted, data), "sub/rows"), "two")
  await giveBack(mounted, data, tools, signal)
  expect(rowsIn(data)).toBe("two")
  fs.writeFileSync(join(data, "sub/rows"), "three")
  await giveBack(mounted, data, tools, signal)
  await takeIn(mounted, data, tools, signal)
  const kept = [copyOf(mounted, data), `${data}.before-quorumbeat`, `${data}.before-quorumbeat-2`]
  expect(kept.map(rowsIn)).toEqual(["three", "one", "three"])
})

test("[MD6] the kernel's helper saves the stamp before a resync, and passes other resources on", async () => {
  await image.create(32, withoutDrbd, signal)
  fs.symlinkSync(images, join(folder, "minor-7"))
  fs.writeFileSync(join(folder, "helper"), "/bin/echo")
  const call = (...words: string[]) => run("sh", "-c", helperScript(folder), "helper", ...words)
  const savedAfter = (state: string) => {
    fs.writeFileSync(resyncFile(images), `${state}\n`)
    call("before-resync-target", "minor-7")
    return fs.readFileSync(resyncFile(images), "utf8").split("\n")[0]
  }
  expect(["checked", "complete", "earlier"].map(savedAfter)).toEqual([
    stampLine(firstStamp),
    "complete",
    "earlier",
  ])
  expect(call("fence-peer", "other")).toBe("fence-peer other\n")
})

test("a small image has the inodes of its whole block group, which it needs after growing", async () => {
  await image.create(32, withoutDrbd, signal)
  expect(run("tune2fs", "-l", dataImage(images))).toMatch(/^Inodes per group: +8192$/m)
})

test("[MD10] the file system in an image sends its device no flush", async () => {
  await image.create(32, withoutDrbd, signal)
  const device = (await image.attach(signal)).data
  const mounts = Object.assign(new Mounts({ images } as DirectoryResource, tools), { device })
  const flushes = () => fs.readFileSync(`/sys/block/${basename(device)}/stat`, "utf8").match(/\d+/g)?.[15]
  await mounts.mount(signal)
  const before = flushes()
  fs.writeFileSync(join(mounts.root, "row"), "one", { flush: true })
  const after = flushes()
  run("umount", mounts.root)
  expect(Number(after) - Number(before)).toBe(0)
})
