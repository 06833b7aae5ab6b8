/**
 * The processes that the runs of one health check leave behind (SPEC CK2.1). They stay, as under keepalived,
 * because many checks restart their program. A check that leaks one with each run must not fill the machine.
 */
import { endGroup, runningProcesses, sendSignal } from "./processes.ts"
import { socketsOf } from "./service-processes.ts"

const groupsMax = 4

export class BackgroundGroups {
  /** Oldest first. Each run forgets the empty groups, whose ids the kernel may use again. */
  #groups: readonly number[] = []

  /** Takes the process group of a run that has exited. */
  async keep(newest: number): Promise<void> {
    this.#groups = [...this.#groups, newest].filter((group) => sendSignal(-group, 0))
    if (this.#groups.length <= groupsMax) return
    const processes = runningProcesses()
    const earlier = []
    for (const group of this.#groups.slice(0, -1)) {
      const members = processes.filter((member) => member.group === group)
      // The leader has exited, so a group with a leader is another program's.
      if (members.length === 0 || members.some(({ pid }) => pid === group)) continue
      const sockets = await Promise.all(members.map(({ pid }) => socketsOf(pid)))
      earlier.push({ group, mayServe: sockets.some(({ size }) => size > 0) })
    }
    const surplus =
      earlier.length < groupsMax
        ? undefined
        : (earlier.findLast(({ mayServe }) => !mayServe) ?? earlier.at(-1))
    this.#groups = [...earlier.filter((entry) => entry !== surplus).map(({ group }) => group), newest]
    if (surplus !== undefined) await endGroup(surplus.group, 0)
  }
}
