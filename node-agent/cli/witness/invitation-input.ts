/** Reads the INVITATION argument of a command. */
import { existsSync } from "node:fs"
import { text as textFrom } from "node:stream/consumers"
import { readSecret } from "../../host/files/key.ts"
import { usageFailure, valid } from "../../host/output.ts"
import { type Invitation, parseInvitation } from "../../host/witness/invitation.ts"
import { onTerminal } from "../interruption.ts"

export const invitationNote = `INVITATION is the word that \`quorumbeat witness invite\` prints, a file that contains it, or - for standard input. The last
two keep it out of the process list and the shell's history.`

export async function readInvitation(argument: string): Promise<Invitation> {
  return valid(parseInvitation(await textOf(argument)))
}

async function textOf(argument: string): Promise<string> {
  if (argument === "-")
    return process.stdin.isTTY ? onTerminal((ask) => ask("Invitation: ")) : textFrom(process.stdin)
  if (existsSync(argument)) return valid(readSecret(argument))
  // Other text is not quoted, because it may be a damaged invitation.
  if (argument.includes("/")) throw usageFailure(`${argument}: no such file`)
  return argument
}
