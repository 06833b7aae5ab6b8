/** Finds check scripts that depend on keepalived. Many report a failure by stopping it, and exit with 0. */
import { readFileSync, statSync } from "node:fs"

const scriptMax = 256 * 1_024

/** Its process, unit, init script or PID file. A path in `/etc/keepalived` does not count. */
export const namesKeepalived = /((?<![\w/.-])|init\.d\/)keepalived(\.service)?(?![\w/.-])|\/keepalived\.pid\b/

const advice = "stops keepalived, which no longer moves anything. Add `keepalived = true` to the check"

/** Undefined if the file cannot be read, and empty if it is no script. */
export function readScript(path: string): string | undefined {
  try {
    const stat = statSync(path)
    // Files in /proc have no size, and reading one may block.
    if (!stat.isFile() || stat.size === 0 || stat.size > scriptMax) return ""
    const text = readFileSync(path, "utf8")
    return text.startsWith("#!") || /\.(sh|py|pl)$/.test(path) ? text : ""
  } catch {
    return undefined
  }
}

/** Quotes nothing of the script, which may have a password. */
export function keepalivedUse(
  path: string,
  script = readScript(path) ?? "",
): { readonly text: string; readonly stopsKeepalived?: true } | undefined {
  const commands = script
    .replaceAll(/(^|\s)#.*/g, "$1")
    .split(/[;\n]|&&|\|\|/)
    .map((command) => command.trim())
    .filter((command) => command !== "" && !/^(echo|printf|logger)\s/.test(command))
  const uses = commands.filter(
    (command, index) =>
      namesKeepalived.test(command) &&
      !(isStop(command) && /\bexit[ (]+[1-9]/.test(commands[index + 1] ?? "")),
  )
  if (uses.some(isStop)) return { text: `${path} ${advice}`, stopsKeepalived: true }
  return uses.length === 0
    ? undefined
    : { text: `${path} mentions keepalived. Make sure that it works without it` }
}

function isStop(command: string): boolean {
  return /\b(stop|restart|p?kill(all)?)\b(?! -0)/.test(command)
}
