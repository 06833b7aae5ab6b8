/** The hidden command `quorumbeat spare-link SETUP`: a process of the agent for a serial line or a disk. */
import type { SpareSetup } from "../host/spares/messages.ts"
import { runSpareLink } from "../host/spares/process.ts"
import { spareDescriptor } from "../host/spares/spare-links.ts"

export async function spareLink([setup = ""]: readonly string[]): Promise<number> {
  await runSpareLink(JSON.parse(setup) as SpareSetup, spareDescriptor)
  return new Promise(() => undefined)
}
