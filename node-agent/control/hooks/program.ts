/** Checks a hook program. Hooks run as root on every change, so only root may be able to replace them. */
import { realpathSync, statSync } from "node:fs"
import { dirname, isAbsolute } from "node:path"
import { reasonOf } from "../../../protocol/result.ts"

const writableByOthers = 0o022
const sticky = 0o1000
const executable = 0o111

/**
 * Returns in one line why the program is refused, or `undefined` if it may run. Checked again before each
 * run.
 */
export function hookProblem(path: string): string | undefined {
  if (!isAbsolute(path)) return `${path}: expected an absolute path, for example /usr/local/sbin/hook`
  try {
    const program = realpathSync(path)
    const { mode, uid } = statSync(program)
    if (!statSync(program).isFile()) return `${path}: is not a file`
    if (uid !== 0) return `${path}: is not owned by root; run \`chown root ${program}\``
    if ((mode & writableByOthers) !== 0)
      return `${path}: group or others may write it (mode ${octal(mode)}); run \`chmod go-w ${program}\``
    if ((mode & executable) === 0) return `${path}: is not executable; run \`chmod u+x ${program}\``
    return foldersProblem(path, program)
  } catch (cause) {
    return `${path}: cannot be checked: ${reasonOf(cause)}`
  }
}

/**
 * A user who can write to a directory can replace the program in it, unless the directory is sticky, like
 * /tmp.
 */
function foldersProblem(path: string, program: string): string | undefined {
  for (let folder = dirname(program); ; folder = dirname(folder)) {
    const { mode, uid } = statSync(folder)
    if (uid !== 0) return `${path}: ${folder} is not owned by root`
    if ((mode & writableByOthers) !== 0 && (mode & sticky) === 0)
      return `${path}: group or others may write ${folder} (mode ${octal(mode)}); run \`chmod go-w ${folder}\``
    if (folder === dirname(folder)) return undefined
  }
}

function octal(mode: number): string {
  return (mode & 0o7777).toString(8).padStart(4, "0")
}
