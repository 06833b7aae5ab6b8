/** The witness's operator writes an invitation, so its content is input like any other. */
import { expect, test } from "vitest"
import { formatInvitation, parseInvitation } from "../../../../node-agent/host/witness/invitation.ts"

const valid = {
  url: "https://witness.example.net",
  publicKey: Buffer.alloc(32, 1).toString("base64url"),
  credential: `qb_${"a".repeat(8)}_${"b".repeat(64)}`,
  cluster: "shop",
}

test.each([
  [{ cluster: "../other" }, "cluster name"],
  [{ url: "http://witness.example.net" }, "URL"],
  [{ url: 'https://witness.example.net/"' }, "URL"],
])("[I8] an invitation with %j is refused", (wrong, part) => {
  expect(parseInvitation(formatInvitation(valid))).toEqual({ kind: "ok", value: valid })
  expect(parseInvitation(formatInvitation({ ...valid, ...wrong }))).toEqual({
    kind: "error",
    error: expect.stringContaining(part),
  })
})
