/**
 * The conditions on which DRBD on an image keeps its promise. Each is removed from the agents in turn, and the seeded run
 * must then fail in the way that the condition prevents. Only the faults that bear on it are drawn.
 */
import { execFileSync } from "node:child_process"
import { dirname } from "node:path"
import { agentBundles, type Patch } from "../../../node-agent/build.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import type { FaultKind } from "./faults.ts"
import { runFaults } from "./seeded-run.ts"
import type { MirroredService } from "./service.ts"

interface Condition {
  readonly patches: readonly Patch[]
  readonly kinds: readonly FaultKind[]
  readonly choices: readonly string[]
  readonly failure: RegExp
}

const image = "node-agent/resources/directory/image.ts"
const commands = "node-agent/resources/drbd/commands.ts"
const replica = "node-agent/resources/drbd/replica.ts"

export const conditions: Readonly<Record<string, Condition>> = {
  "synchronous-image": {
    patches: [{ file: image, find: '"chattr", "+S"', replace: '"chattr", "-S"' }],
    kinds: ["power-both"],
    choices: ["with a slow standby", "after an overwrite", "the standby returns first"],
    failure: /^lost/,
  },
  "full-allocation": {
    patches: [
      { file: image, find: '/queue/discard_max_bytes`, "0")', replace: '/queue/nomerges`, "0")' },
      { file: image, find: "if (blocks * 512 < size)", replace: "if (false)" },
    ],
    kinds: ["full-disk"],
    choices: ["after fstrim", "of both"],
    failure: /a full root disk/,
  },
  nobarrier: {
    patches: [{ file: "node-agent/resources/directory/mounts.ts", find: ',nobarrier"', replace: '"' }],
    kinds: ["reset"],
    choices: ["with a slow primary"],
    failure: /a request to the mirror hangs/,
  },
  "kill-before-release": {
    patches: [{ file: replica, find: "await this.#kernel.killUsers(minors)", replace: "[]" }],
    kinds: ["link"],
    choices: ["silent", "of the primary", "until writes go on"],
    failure: /^lost/,
  },
  "failed-disk-rules": {
    patches: [
      { file: replica, find: "if (state.hasLostDisk) return endings.diskLost", replace: "" },
      { file: replica, find: "state.hasLostDisk && isInUse", replace: "false" },
    ],
    kinds: ["bad-blocks"],
    choices: ["of the primary", "then soon a power cut of both", "its node returns first"],
    failure: /^lost/,
  },
  "unforced-promotion": {
    patches: [
      { file: commands, find: '"--fencing=dont-care"', replace: "fencing" },
      { file: commands, find: '"primary", String(minor)]', replace: '"primary", String(minor), "--force"]' },
    ],
    kinds: ["restart-alone"],
    choices: [],
    failure: /diverged/,
  },
}

/** Only about one reset in seven meets a flush. The other conditions usually fail at the first fault. */
const attemptsMax = 50

export async function removeCondition(
  service: MirroredService,
  condition: Condition,
  say: (text: string) => void,
): Promise<void> {
  const patched = await createWorkplace("mirror-patched", condition.patches)
  const input = execFileSync("tar", ["-c", ...agentBundles], {
    cwd: dirname(patched.program),
    maxBuffer: 1 << 28,
  })
  removeWorkplace(patched)
  // A loop device would keep the limits that the unpatched agent has set.
  await service.lab.onBoth((guest) =>
    guest.run(
      "systemctl stop quorumbeat; modprobe -r loop; tar -x -C /usr/lib/quorumbeat && sync && systemctl start quorumbeat",
      { input },
    ),
  )
  const { kinds, choices } = condition
  try {
    await runFaults(service, { seed: 1, count: attemptsMax, kinds, choices, keepsGoing: false }, say)
  } catch (cause) {
    if (!condition.failure.test(reasonOf(cause))) throw cause
    return say(`     as it must: ${reasonOf(cause)}`)
  }
  throw new Error("the run has passed without the condition")
}
