import { spawnSync } from "node:child_process"
import { expect, it } from "vitest"

const source = new URL("../../../node-agent/cli/witness/invitation-input.ts", import.meta.url)

it("waits for an invitation from a command that is slow to print it", () => {
  const script = `const { readInvitation } = await import("${source}")
console.error("reading")
await readInvitation("-").catch(({ message }) => console.log(message))`
  // The writer waits until the reader has started, and then a little longer.
  const pipeline = `fifo=$(mktemp -u) && mkfifo "$fifo"
{ exec 3<"$fifo"; read -r _ <&3; rm "$fifo"; sleep 0.3; echo damaged; } | "$0" --input-type=module -e "$1" 2>"$fifo"`
  const { stdout } = spawnSync("sh", ["-c", pipeline, process.execPath, script], { encoding: "utf8" })
  expect(stdout).toMatch(/invitation/i)
})
