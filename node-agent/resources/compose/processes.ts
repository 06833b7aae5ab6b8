/**
 * Finds the processes of containers without their engine, which may be dead or hang (SPEC CT4). Both engines
 * name a container's control group after its id.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { listOptional, readOptional } from "../../host/kernel/optional-files.ts"
import { type ProcessStat, readStat } from "../../host/programs/processes.ts"
import { controlGroups as root } from "../systemd/control-group.ts"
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

/** With cgroup v2 and v1. crun keeps the processes in a subgroup, and freezes only that. */
const freezers = [
  { hierarchy: "", file: "cgroup.freeze", frozen: "1", thawed: "0" },
  { hierarchy: "freezer", file: "freezer.state", frozen: "FROZEN", thawed: "THAWED" },
].flatMap((freezer) => [freezer, { ...freezer, file: `container/${freezer.file}` }])

/** Takes the id of a container, and its processes. */
export function isFrozen(id: string, processes: readonly ProcessStat[]): boolean {
  return activeFreezers(id, processes).length > 0
}

export function thaw(id: string, processes: readonly ProcessStat[]): void {
  for (const { path, thawed } of activeFreezers(id, processes)) writeFileSync(path, thawed)
}

function activeFreezers(
  id: string,
  [first]: readonly ProcessStat[],
): readonly { readonly path: string; readonly thawed: string }[] {
  const lines = first && readOptional(`/proc/${first.pid}/cgroup`)
  const group = new RegExp(`/.*?${id}[^/\\n]*`).exec(lines ?? "")?.[0]
  if (group === undefined) return []
  return freezers.flatMap(({ hierarchy, file, frozen, thawed }) => {
    const path = join(root, hierarchy, group, file)
    return readOptional(path)?.trim() === frozen ? { path, thawed } : []
  })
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
