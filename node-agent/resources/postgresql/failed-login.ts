/** Tells from libpq's message why a login has failed, because no program shows its SQLSTATE. Pure. */

/**
 * - `crowded`: the server has no room for another connection.
 * - `closed`: it is starting, recovering or shutting down.
 * - `forbidden`: an administrator has ordered the refusal. A damaged server has other messages.
 * - `refused`: it has given another reason, or one of these in another language.
 * - `locked`: the agent has given the login up, because it waits for a lock.
 * - `unanswered`: it has not answered in time.
 * - `unreachable`: it does not listen, or has closed the connection without a reason.
 */
export type LoginFailure =
  "crowded" | "closed" | "forbidden" | "refused" | "locked" | "unanswered" | "unreachable"

/** The agent's own message, in place of libpq's. */
export const lockedLogin = "its login waits for a lock on a catalog"

export const crowded =
  /too many (clients|connections)|remaining connection slots|max_wal_senders|could not fork/

const patterns: readonly (readonly [LoginFailure, RegExp])[] = [
  ["locked", new RegExp(lockedLogin)],
  ["crowded", crowded],
  ["closed", /the database system is/],
  [
    "forbidden",
    /not permitted to log in|role "[^"]*" does not exist|permission denied to|authentication failed/,
  ],
  // In every language, two spaces follow the severity of a server's message.
  ["refused", /\S: {2}\S/],
  ["unanswered", /timeout expired/],
]

export function loginFailureIn(printed: string): LoginFailure {
  return patterns.find(([, pattern]) => pattern.test(printed))?.[0] ?? "unreachable"
}

/** Whether a running server has turned this login away, and may accept another. */
export function isRefusal(failure: LoginFailure): boolean {
  return failure === "crowded" || failure === "forbidden" || failure === "refused"
}
