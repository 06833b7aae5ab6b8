import { expect, it, vi } from "vitest"
import { otherManagers } from "../../../../node-agent/host/kernel/other-managers.ts"
import { ok } from "../../../../protocol/result.ts"

const files = vi.hoisted(() => new Map<string, string>())
vi.mock("node:fs", () => ({
  existsSync: (path: string) => files.has(path),
  readFileSync: (path: string) => files.get(path) ?? "",
}))

const socket = {
  "/proc/self/net/unix": "0: 00000002 00000000 00010000 0001 01 4711 /run/heartbeat/register\n",
}
const folder = { ...socket, "/run/heartbeat": "" }
const pidFile = { ...folder, "/run/heartbeat.pid": "        56\n" }

it.each([
  ["no socket", {}, []],
  ["a live process", { ...pidFile, "/proc/56": "" }, ["Heartbeat"]],
  ["only the socket visible", socket, ["Heartbeat"]],
  ["an empty pid file", { ...folder, "/run/heartbeat.pid": "" }, ["Heartbeat"]],
  ["an inherited socket and no pid file", folder, []],
  ["an inherited socket and a stale pid file", pidFile, []],
])("tells whether Heartbeat runs, with %s", (_, present: Readonly<Record<string, string>>, managers) => {
  files.clear()
  for (const [path, text] of Object.entries(present)) files.set(path, text)
  expect(otherManagers()).toEqual(ok(managers))
})
