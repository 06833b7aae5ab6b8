/** The operator's name for the history. It is never used for authorization. */

import { userInfo } from "node:os"
import { tryOr } from "../../../protocol/result.ts"

/** Set by programs that run commands on behalf of a user. */
export const operatorVariable = "QUORUMBEAT_OPERATOR"

export function operatorName(): string {
  const named = process.env[operatorVariable] ?? process.env.SUDO_USER
  if (named !== undefined && named !== "") return named
  // In some containers, the user has no entry in the user database.
  return tryOr(() => userInfo().username, `user ${process.getuid?.() ?? "?"}`)
}
