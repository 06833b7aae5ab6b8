/**
 * A stand-in for keepalived, for scripts that report a failure by stopping it (SPEC CK13).
 *
 * The stand-in is an idle `cat`. Each run gets a mount namespace in which /proc and the PID file call that
 * process keepalived, a real keepalived is invisible, and the service managers act on the stand-in. Unlike a
 * changed PATH, this also covers absolute paths and sudo. It guards against habits, not against malice.
 */
import { type ChildProcess, spawn } from "node:child_process"
import { appendFileSync, chmodSync, mkdirSync, readFileSync, realpathSync } from "node:fs"
import { basename, join } from "node:path"
import { shellWord } from "../../../protocol/printable.ts"
import { createRuntimeDirectory } from "../../host/files/lease.ts"
import { replaceFileNow } from "../../host/files/replace.ts"
import { readOptional } from "../../host/kernel/optional-files.ts"
import { runningProcesses } from "../../host/programs/processes.ts"
import { programFolders } from "../../resources/command/wrapped.ts"
import { canRun } from "../../resources/interpreter.ts"

export const inOwnMounts = ["unshare", "--mount", "--propagation", "slave"]

const pidFile = "/run/keepalived.pid"
const initScript = "/etc/init.d/keepalived"
const managers = ["systemctl", "service", "rc-service", "supervisorctl"]
/** In ms. A stand-in that is silent for this long has got SIGSTOP. */
const answerTimeout = 10_000

/** $0 is the table of mounts. $1 has the processes to hide, which may have exited meanwhile. */
const enter = `mount -n -a -T "$0" || exit
for pid in $1; do mount -n --bind /proc/$pid/fdinfo /proc/$pid || [ ! -e /proc/$pid ] || exit; done
shift; exec "$@"`

export class KeepalivedStandIn {
  readonly #runtimeDirectory: string
  readonly #directory: string
  #process: ChildProcess | undefined

  constructor(runtimeDirectory: string, check: string) {
    this.#runtimeDirectory = runtimeDirectory
    this.#directory = join(runtimeDirectory, `${check}.stand-in`)
  }

  /** The words that go before the program of one run. Rejects if the stand-in cannot be set up. */
  async prefix(): Promise<readonly string[]> {
    if (this.#process === undefined) await this.#start()
    // A mount needs a file to cover. keepalived replaces an empty one when it starts.
    appendFileSync(pidFile, "", { mode: 0o644 })
    const real = runningProcesses().flatMap(({ name, pid }) => (name === "keepalived" ? pid : []))
    return [...inOwnMounts, "/bin/sh", "-c", enter, join(this.#directory, "mounts"), real.join(" ")]
  }

  /** Call after each run. If it was stopped, the next run gets a new stand-in. */
  async wasStopped(): Promise<boolean> {
    if (this.#process === undefined || (await answers(this.#process))) return false
    this.close()
    return true
  }

  /** The files stay, because a program that a run has restarted still has them mounted. */
  close(): void {
    this.#process?.kill("SIGKILL")
    this.#process = undefined
  }

  async #start(): Promise<void> {
    // These signals make keepalived reload or write statistics. The pipe ends `cat` with this process.
    const child = spawn("/bin/sh", ["-c", "trap '' HUP USR1 USR2; exec cat"], {
      detached: true,
      stdio: ["pipe", "pipe", "ignore"],
    })
    // Each error shows as a missing answer.
    for (const emitter of [child, child.stdin]) emitter?.on("error", () => undefined)
    this.#process = child
    try {
      if (child.pid === undefined || !(await answers(child)))
        throw new Error("the stand-in for keepalived does not start")
      this.#writeMounts(child.pid)
    } catch (cause) {
      this.close()
      throw cause
    }
  }

  #writeMounts(pid: number): void {
    createRuntimeDirectory(this.#runtimeDirectory)
    const renamed = ["stat", "status", "comm", "cmdline"].map((name) => {
      const path = `/proc/${pid}/${name}`
      const program = name === "cmdline" ? "/usr/sbin/keepalived" : "keepalived"
      return [this.#write(name, readFileSync(path, "utf8").replace("cat", program)), path]
    })
    const paths = programFolders().flatMap((folder) => managers.map((name) => join(folder, name)))
    const programs = new Set([...paths, initScript].filter(canRun).map((path) => realpathSync(path)))
    const replaced = [...programs].flatMap((path, index) => {
      const real = this.#write(basename(path), "", String(index))
      return [
        [path, real],
        [this.#write(`${index}.sh`, managerScript(real)), path],
      ]
    })
    const mounts = [...renamed, [this.#write("pid", `${pid}\n`), pidFile], ...replaced]
    // /run is often mounted with noexec, which mount(8) lifts only together with another flag.
    const lines = mounts.map((pair) => `${pair.map(escaped).join(" ")} none bind,ro,exec\n`)
    this.#write("mounts", lines.join(""))
  }

  /** Returns the path, which the user of the check can read. Replacing a file would undo mounts on it. */
  #write(name: string, text: string, folder = ""): string {
    const directory = join(this.#directory, folder)
    mkdirSync(directory, { recursive: true })
    chmodSync(directory, 0o755)
    const path = join(directory, name)
    if (readOptional(path) !== text) replaceFileNow(path, text, { mode: 0o755, survives: "nothing" })
    chmodSync(path, 0o755)
    return path
  }
}

/** A process with a fatal signal pending cannot echo, so this never misses a stop. */
async function answers(child: ChildProcess): Promise<boolean> {
  if (child.exitCode !== null || child.signalCode !== null) return false
  const { promise, resolve } = Promise.withResolvers<boolean>()
  const fail = (): void => resolve(false)
  // After a pause of the machine, timers fire before the answer is read.
  const timer = setTimeout(() => setTimeout(fail, answerTimeout / 2).unref(), answerTimeout / 2)
  child.once("exit", fail)
  child.stdout?.once("data", () => resolve(true))
  child.stdin?.write("\n")
  const hasAnswered = await promise
  clearTimeout(timer)
  child.off("exit", fail)
  return hasAnswered
}

/** Handles what concerns keepalived, and passes everything else to the `real` program. */
function managerScript(real: string): string {
  return `#!/bin/sh
named=${basename(real) === "keepalived" ? "1" : ""} verb= others=
for word do
  shift
  case $word in
    keepalived | keepalived.service) named=1; continue ;;
    stop | kill | *restart) verb=stop ;;
    disable | mask) verb=\${verb}off ;;
    --now) verb=\${verb}now ;;
    status | is-active | start | reload) verb=$word ;;
    -* | [A-Z0-9]*) ;;
    *) others=1 ;;
  esac
  set -- "$@" "$word"
done
[ "$named" ] || exec ${shellWord(real)} "$@"
read -r pid < ${pidFile}
case $verb in
  stop* | offnow | nowoff) ! grep -qsx keepalived "/proc/$pid/comm" || kill "$pid" || exit ;;
  status) echo "Active: active (running)" ;;
  is-active) echo active ;;
esac
[ -z "$others" ] || [ -z "$verb" ] || exec ${shellWord(real)} "$@"
`
}

/** As in fstab(5). */
function escaped(path: string): string {
  return path.replaceAll(/[ \t\n\\]/g, (found) => `\\${found.charCodeAt(0).toString(8).padStart(3, "0")}`)
}
