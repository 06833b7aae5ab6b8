/** Who may use the dashboard of a node. */
import { expect, it } from "vitest"
import { Sessions } from "../../../node-agent/cli/dashboard/sessions.ts"

function sessions(isSecure = false) {
  const clock = { now: 1_000 }
  return { clock, sessions: new Sessions(() => clock.now, isSecure) }
}

it("a link opens one session, for the user who received it", () => {
  const { sessions: all } = sessions()
  const token = all.invite("Ada")
  const cookie = all.open(token) ?? ""
  expect(cookie).toMatch(/; Path=\/; HttpOnly; SameSite=Strict$/)
  expect(all.userOf(`other=1; ${cookie.split(";")[0]}`)).toBe("Ada")
  expect(all.open(token)).toBeUndefined()
  expect(all.open("")).toBeUndefined()
})

it("a session expires after twelve hours without use", () => {
  const { sessions: all, clock } = sessions(true)
  const cookie = all.open(all.invite("Ada")) ?? ""
  expect(cookie).toMatch(/; Secure$/)
  for (const hours of [11, 22]) {
    clock.now = hours * 3_600_000
    expect(all.userOf(cookie)).toBe("Ada")
  }
  clock.now = 35 * 3_600_000
  expect(all.userOf(cookie)).toBeUndefined()
  clock.now = 22 * 3_600_000
  expect(all.userOf(cookie)).toBeUndefined()
})

it.each([undefined, "", "quorumbeat-session", "quorumbeat-session=", "quorumbeat-session=x"])(
  "nobody is signed in with the cookie %s",
  (cookie) => expect(sessions().sessions.userOf(cookie)).toBeUndefined(),
)
