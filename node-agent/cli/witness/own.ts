/** Lets commands find the witness that `quorumbeat witness serve` runs on this machine. */
import * as v from "valibot"
import { reasonOf } from "../../../protocol/result.ts"
import { replaceFileNow } from "../../host/files/replace.ts"
import { filesIn } from "../../host/witness/own/directory.ts"
import { CommandFailure, exitStatus } from "../command.ts"

const addressSchema = v.object({
  url: v.string(),
  is_guessed: v.boolean(),
  local_url: v.string(),
  public_key: v.string(),
})

export function storeAddress(directory: string, address: v.InferOutput<typeof addressSchema>): void {
  const path = filesIn(directory).address
  try {
    replaceFileNow(path, `${JSON.stringify(address)}\n`, { mode: 0o600, survives: "content" })
  } catch (cause) {
    throw new CommandFailure(exitStatus.failed, `${path}: cannot be written: ${reasonOf(cause)}`)
  }
}
