/**
 * Finds the processes of containers without their engine, which may be dead or hang (SPEC CT4). Both engines
 * name a container's control group after its id.
 */
import { listOptional, readOptional } from "../../host/kernel/optional-files.ts"
import { type ProcessStat, readStat } from "../../host/programs/processes.ts"
import type { EngineName } from "./description.ts"

/** With systemd's names, and with the engine's own. podman's monitor is in `libpod-conmon-ID`. */
const groups = { docker: /\/docker[-/]([0-9a-f]{64})/, podman: /\/libpod-([0-9a-f]{64})/ }
const ofUser = /\/user@\d+\.service\//

/** By the id of each container that root's engine runs. */
export function containerProcesses(engine: EngineName): ReadonlyMap<string, readonly ProcessStat[]> {
  const found = new Map<string, ProcessStat[]>()
  for (const { pid, group } of controlGroups()) {
    const id = ofUser.test(group) ? undefined : groups[engine].exec(group)?.[1]
    const stat = id === undefined ? undefined : readStat(pid)
    if (id === undefined || stat === undefined) continue
    // The other threads of a zombie may still be writing.
    if (stat.alive || listOptional(`/proc/${pid}/task`).length > 1)
      found.set(id, [...(found.get(id) ?? []), stat])
  }
  return found
}

export function hasRootlessContainers(): boolean {
  return controlGroups().some(
    ({ group }) => ofUser.test(group) && Object.values(groups).some((name) => name.test(group)),
  )
}

function controlGroups(): readonly { readonly pid: number; readonly group: string }[] {
  return listOptional("/proc")
    .filter((name) => /^\d+$/.test(name))
    .map((name) => ({ pid: Number(name), group: readOptional(`/proc/${name}/cgroup`) ?? "" }))
}
