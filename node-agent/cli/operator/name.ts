/** The operator's name for the history. It is never used for authorization. */
import { userInfo } from "node:os"

/** Set by programs that run commands on behalf of a user. */
export const operatorVariable = "QUORUMBEAT_OPERATOR"

export function operatorName(): string {
  const named = process.env[operatorVariable] ?? process.env.SUDO_USER
  if (named !== undefined && named !== "") return named
  try {
    return userInfo().username
  } catch {
    // The user has no entry in the user database, as in some containers.
    return `user ${process.getuid?.() ?? "?"}`
  }
}
