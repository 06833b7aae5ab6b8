import { mkdirSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { expect, it } from "vitest"
import { hasHeartbeatExited } from "../../../../node-agent/host/kernel/other-managers.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

const folder = { "run/heartbeat/register": "" }
const pidFile = { ...folder, "run/heartbeat.pid": "        56\n" }

it.each([
  ["a live process", { ...pidFile, "proc/56/comm": "heartbeat" }, false],
  ["none of its files visible", {}, false],
  ["an empty pid file", { ...folder, "run/heartbeat.pid": "" }, false],
  ["no pid file", folder, true],
  ["a stale pid file", pidFile, true],
])("tells whether Heartbeat has exited, with %s", (_, files, hasExited) => {
  const root = temporaryDirectory()
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), String(text))
  }
  expect(hasHeartbeatExited(root)).toBe(hasExited)
})
