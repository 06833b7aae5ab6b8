import { spawnSync } from "node:child_process"
import { expect, it } from "vitest"

const source = new URL("../../../node-agent/cli/alerts/alerts.ts", import.meta.url)

it("alerts add waits for a URL from a command that is slow to print it", () => {
  // Node makes standard input non-blocking when it is first used. A synchronous read would then fail.
  const script = `const { alerts } = await import("${source}")
process.stdin.isTTY
console.error("reading")
await alerts.run(["add", "ntfy", "-"]).catch(({ message }) => console.log(message))`
  // The writer waits until the reader has started. The URL is refused before anything is contacted.
  const pipeline = `fifo=$(mktemp -u) && mkfifo "$fifo"
{ exec 3<"$fifo"; read -r _ <&3; rm "$fifo"; printf 'http://127.0.0.1/topic'; sleep 0.3; echo '?query'; } |
  "$0" --input-type=module -e "$1" 2>"$fifo"`
  const { stdout } = spawnSync("sh", ["-c", pipeline, process.execPath, script], { encoding: "utf8" })
  expect(stdout).toContain("expected the topic, or a URL that ends with it and has no query")
})
