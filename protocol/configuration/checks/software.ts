/** Reads from the command lines of a resource which programs and systemd units it starts. */
import type { Software } from "../kind.ts"

/** A unit that `stop` does not stop is not the resource's own, even if `start` restarts it. */
export function softwareOf(start: readonly string[], stop: readonly string[] = []): Software {
  return softwareIn(commandsIn(start), commandsIn(stop))
}

type Commands = readonly (readonly string[])[]

export function softwareIn(commands: Commands, stop: Commands): Software {
  const stopped = stop.flatMap((words) => unitsIn(words, /^stop$/))
  return {
    // With -t, daemons only test their configuration.
    programs: commands.filter((words) => !words.includes("-t") && !onlyManagesGuests(words)).map(programOf),
    units: commands
      .flatMap((words) => unitsIn(words, /^(re)?start$/))
      .filter((unit) => stopped.includes(unit)),
  }
}

/** These tools also list guests, set up their networks, or run a command in one. */
function onlyManagesGuests(words: readonly string[]): boolean {
  if (!guestTool.test(programOf(words))) return false
  const isStart = words.some((word) => /^(start|startvm|create|launch|restore|resume)$/.test(word))
  return !isStart || words.some((word) => /^(exec|shell|network|snapshot|storage)$/.test(word))
}

export const guestTool = /^(virsh|qm|pct|xl|lxc|incus|machinectl|vzctl|VBoxManage|vboxmanage)$/

/** The line itself, or the simple commands of its `sh -c` script. Quoted text is left out. */
function commandsIn(line: readonly string[]): Commands {
  const [, option = "", script = ""] = line
  if (!/^(ba|da)?sh$/.test(programOf(line)) || !/^-\w*c$/.test(option)) return [line]
  return script
    .replace(/"[^"]*"|'[^']*'/g, "''")
    .split(/[;&|\n]/)
    .map((command) => command.split(/\s/).filter((word) => !/^(exec|\w+=.*|)$/.test(word)))
}

function programOf([path = ""]: readonly string[]): string {
  return path.slice(path.lastIndexOf("/") + 1)
}

function unitsIn(words: readonly string[], verb: RegExp): readonly string[] {
  if (!["systemctl", "service"].includes(programOf(words)) || !words.some((word) => verb.test(word)))
    return []
  return words
    .slice(1)
    .filter((word) => !verb.test(word) && !word.startsWith("-"))
    .map((name) => (name.includes(".") ? name : `${name}.service`))
}
