/**
 * Ends the workload that a failed unit may have left outside its control group, such as containers (SPEC
 * SU10). systemd runs no ExecStop for a failed unit, so a temporary copy of the unit runs it.
 */
import type { Unit } from "./systemctl.ts"

/** ExecMainCode of a process that a signal has ended (CLD_KILLED). */
const killed = "2"
const containerClient = /\b(docker|podman|nerdctl)\b/

/** The settings of all [Service] sections in `lines`, with continued lines joined. */
export function serviceSettings(lines: readonly string[]): readonly string[] {
  const text = lines.filter((line) => !/^[#;]/.test(line)).join("\n")
  return text
    .replaceAll("\\\n", " ")
    .split(/^(?=\[)/m)
    .filter((section) => section.startsWith("[Service]"))
    .flatMap((section) => section.split("\n").filter((line) => line.includes("=")))
    .map((line) => line.replace(/\s*=\s*/, "="))
}

/** A container's client passes SIGTERM on, and exits with the container unless it is killed. */
export function mayHaveLeftWorkload(unit: Unit, settings: readonly string[]): boolean {
  const hasStop = commandsOf(settings, "ExecStop").length > 0
  if (unit.Type === "oneshot") return unit.RemainAfterExit === "yes" && hasStop && unit.ExecMainCode !== "0"
  const isClient = commandsOf(settings, "ExecStart").some((command) => containerClient.test(command))
  return isClient && unit.ExecMainCode === killed && commandsOf(settings, "ExecStopPost").length === 0
}

/** A unit whose start runs the ExecStop of `id`. Its name keeps the instance. Undefined without ExecStop. */
export function cleanupUnit(
  id: string,
  settings: readonly string[],
  timeout: number,
): { readonly name: string; readonly text: string } | undefined {
  const commands = commandsOf(settings, "ExecStop")
  if (commands.length === 0) return undefined
  const base = id.replace(/\.service$/, "")
  const prefix = base.replace(/@.*/, "")
  const names: Readonly<Record<string, string>> = { "%n": id, "%N": base, "%p": prefix }
  const lines = [
    "[Unit]",
    "DefaultDependencies=no",
    "CollectMode=inactive-or-failed",
    "[Service]",
    ...settings.filter((line) => !/^(Exec(Start|Stop|Reload|Condition)|Restart|SuccessExit)/.test(line)),
    "Type=oneshot",
    "RemainAfterExit=no",
    `TimeoutStartSec=${timeout}ms`,
    ...commands.map((command) => `ExecStart=${command}`),
  ]
  const text = `${lines.join("\n")}\n`.replace(/%./g, (specifier) => names[specifier] ?? specifier)
  return { name: `quorumbeat-stop-${id}`, text }
}

/** An empty value resets the list. */
function commandsOf(settings: readonly string[], key: string): readonly string[] {
  const values = settings.flatMap((line) => (line.startsWith(`${key}=`) ? line.slice(key.length + 1) : []))
  return values.slice(values.lastIndexOf("") + 1)
}
