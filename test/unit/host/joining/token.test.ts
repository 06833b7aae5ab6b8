import { expect, test } from "vitest"
import { readToken, writeToken } from "../../../../node-agent/host/joining/token.ts"

const invitation = {
  cluster: "office",
  host: "10.0.0.1",
  port: 5408,
  expires: 1_790_000_000,
  secret: new Uint8Array(32).fill(7),
}

test("a token says where to join, and holds the secret", () => {
  expect(readToken(` ${writeToken(invitation)}\n`)).toEqual({ kind: "ok", value: invitation })
})

test("a token that was not copied whole is refused, and not shown", () => {
  const token = writeToken(invitation)
  for (const wrong of [
    token.slice(0, -1),
    token.slice(0, 20),
    token.replace("qb1B", "qb1C"),
    "qb1",
    "office",
    "",
  ]) {
    if (wrong === token) continue
    const read = readToken(wrong)
    expect(read.kind, wrong).toBe("error")
    if (wrong.length > 3) expect(read.kind === "error" && read.error).not.toContain(wrong)
  }
})
