/** Limits of programs that start no service. The kernel enforces them without the agent (SPEC S37.4). */
import { totalmem } from "node:os"

/** In KiB. Runtimes map much more than they use, so a small machine needs the minimum. */
const dataMax = Math.max(2 ** 20, Math.floor(totalmem() / 2 / 1024))
const descriptorsMax = 4096

/** For a shell. These are soft limits, so a script that needs more can raise them. */
export const setCheckLimits = `{ ulimit -S -d ${dataMax}; ulimit -S -n ${descriptorsMax}; } 2> /dev/null`

export function withCheckLimits(program: readonly string[]): readonly string[] {
  return ["/bin/sh", "-c", `${setCheckLimits}; exec "$@"`, "quorumbeat", ...program]
}
