// The machines of the labs. A fault that does nothing would let every test that relies on it pass.

import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, beforeEach, expect, it } from "vitest"
import { commandName } from "../support/cluster/child.ts"
import { Machines } from "../support/machines/machines.ts"

const folder = mkdtempSync(join(tmpdir(), "quorumbeat-machines-"))
const machines = new Machines({
  names: ["a1", "a2"],
  folder,
  disks: { data: { place: "/mnt", bytes: 65_536 }, run: { place: "/media", isVolatile: true } },
})
const [a1, a2] = [machines.of("a1"), machines.of("a2")]

beforeEach(() => machines.repair())
afterAll(async () => {
  await machines.remove()
  rmSync(folder, { recursive: true })
})

it("each machine has its own host name, address and disks", () => {
  for (const machine of machines.all) machine.run("sh", "-c", "hostname >/mnt/name")
  const names = machines.all.map((machine) => readFileSync(join(machine.folder("data"), "name"), "utf8"))
  expect(names).toEqual(["a1\n", "a2\n"])
  expect(a2.run("ip", "-o", "addr")).toContain("10.98.0.2/24")
})

it("a program sees the process ids of its machine, also one that the shell has as a builtin", async () => {
  const pid = a1.run("sh", "-c", "sleep 1000 >/dev/null 2>&1 & echo $!").trim()
  expect(a1.succeeds("test", "-e", "/proc/self/stat")).toBe(true)
  a1.run("kill", pid)
  await expect.poll(() => a1.processes(), { timeout: 20_000 }).toEqual([])
})

it("a power failure ends even frozen programs, and only what is on a disk survives it", async () => {
  a1.run("touch", "/mnt/kept", "/media/lost")
  a1.ip("addr add 10.98.0.50/24 dev eth0")
  const program = a1.start("program", ["sleep", "1000"])
  await expect.poll(() => a1.processes().map(commandName), { timeout: 20_000 }).toEqual(["sleep"])
  program.signalGroup("SIGSTOP")
  await a1.turnOff()
  await program.ended
  expect(a2.isOn).toBe(true)
  await a1.turnOn()
  expect(a1.processes()).toEqual([])
  expect([existsSync(a1.path("/mnt/kept")), existsSync(a1.path("/media/lost"))]).toEqual([true, false])
  expect(a1.ip("-4 -o addr show dev eth0").match(/inet \S+/g)).toEqual(["inet 10.98.0.1/24"])
})

it("a full disk takes no byte until the machine is repaired", async () => {
  const write = () => a1.succeeds("sh", "-c", "echo >/mnt/new")
  a1.disk("data").fill()
  expect(write()).toBe(false)
  await a1.repair()
  expect(write()).toBe(true)
  expect(() => a1.disk("run").fill()).toThrow("has no limit")
})
