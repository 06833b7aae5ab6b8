/** Lists the processes of a unit, which may outlive it, or end while it stays active. */
import { readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import type { Unit } from "./systemctl.ts"

export const controlGroups = "/sys/fs/cgroup"

/** `root` is where control groups are mounted. A process of another PID namespace is listed as 0. */
export function processesOf(
  { ControlGroup, Slice, Id }: Pick<Unit, "ControlGroup" | "Slice" | "Id">,
  root: string,
): readonly number[] {
  // systemd may have forgotten a unit whose control group still exists.
  const group = ControlGroup || join(sliceFolder(Slice), Id)
  // With cgroup v1, systemd's hierarchies are in subdirectories.
  return [...new Set(["", "unified", "systemd"].flatMap((each) => processesIn(join(root, each, group))))]
}

/** systemd.slice(5): `a-b.slice` is inside `a.slice`. */
function sliceFolder(slice: string): string {
  const words = slice.replace(/\.slice$/, "").split("-")
  return words.map((_, index) => `${words.slice(0, index + 1).join("-")}.slice`).join("/")
}

function processesIn(folder: string): readonly number[] {
  try {
    const own = readFileSync(join(folder, "cgroup.procs"), "utf8").match(/\d+/g) ?? []
    const children = readdirSync(folder, { withFileTypes: true }).filter((each) => each.isDirectory())
    return [...own.map(Number), ...children.flatMap(({ name }) => processesIn(join(folder, name)))]
  } catch {
    // The group does not exist, or it is threaded and its parent lists the processes.
    return []
  }
}
