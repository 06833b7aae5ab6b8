/** `quorumbeat guard`: checks the fencing token for programs that cannot check it themselves. */

import { recordEpoch } from "../host/files/epoch.ts"
import { CommandFailure, failure, usageFailure } from "../host/output.ts"
import { command } from "./command-line/parse.ts"
import { findProgram } from "./find-program.ts"

/** EX_NOPERM of sysexits(3). */
const staleStatus = 77

export const guard = command("guard", {
  summary: "run a command only if its epoch is current",
  about: `Runs COMMAND only if no node with a higher epoch (fencing token) has used a shared resource.
A node that was frozen and resumes later therefore
cannot change what another node has taken over. FILE holds the highest epoch seen. Put it on the storage that
COMMAND changes, shared by all nodes. FILE.lock in the same directory is used as a lock (flock).

The check happens once, before COMMAND starts. A COMMAND that is already running is not stopped when a higher epoch acts, so
a long-running program should call this command before each change.`,
  words: ["FILE", "-- COMMAND", "[ARGUMENT]..."],
  options: {
    epoch: {
      value: "EPOCH",
      about: "epoch to check (default: the variable QUORUMBEAT_EPOCH, which is set for services)",
    },
  },
  examples: ["guard /mnt/shared/epoch -- rsync -a /srv/data/ /mnt/shared/data/"],
  exitStatus: `that of COMMAND; or, if COMMAND was not run: 77 a higher epoch has acted; 1 FILE cannot be read, locked or
written, or COMMAND was not found; 2 usage error.`,
  run({ words: [file, name, ...rest], values }) {
    const epoch = values.epoch ?? process.env.QUORUMBEAT_EPOCH
    if (epoch === undefined) throw usageFailure("QUORUMBEAT_EPOCH is not set; see `quorumbeat guard --help`")
    const program = findProgram(name)
    const outcome = recordEpoch(file, epoch)
    if (outcome.kind === "failed") throw failure(outcome.reason)
    if (outcome.kind === "over")
      throw new CommandFailure(
        staleStatus,
        `epoch ${epoch} is stale: epoch ${outcome.recorded} has already acted (${file})`,
      )
    return become(program, [name, ...rest])
  },
})

/** Replaces this process with the command, so signals and exit status pass through. Does not return. */
function become(program: string, line: readonly string[]): never {
  if (process.execve === undefined) throw failure("this Node has no process.execve; use Node 26 or newer")
  return process.execve(program, line, process.env)
}
