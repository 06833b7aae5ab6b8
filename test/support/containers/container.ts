/** A machine with systemd as its first process, and its own disk, network and control group. */
import { type ChildProcessWithoutNullStreams, execFileSync, spawn } from "node:child_process"
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { basename, dirname, join } from "node:path"
import { Child } from "../cluster/child.ts"
import { waitFor } from "../cluster/waiting.ts"
import type { Namespaces } from "../namespaces.ts"
import type { Outcome } from "../pages/machines.ts"
import { Terminal } from "./terminal.ts"

/** What the containers of a test have in common. */
export interface Surroundings {
  readonly directory: string
  readonly image: string
  readonly network: Namespaces
  /** Their `/etc/hosts`. */
  readonly hosts: string
  /** Variables of their commands, as `NAME=VALUE`. */
  readonly environment: readonly string[]
  readonly options: readonly string[]
  readonly isUnified: boolean
}

/** The hierarchies that systemd uses. */
const hierarchies = existsSync("/sys/fs/cgroup/unified")
  ? ["/sys/fs/cgroup/systemd", "/sys/fs/cgroup/unified"]
  : ["/sys/fs/cgroup"]

/** Each systemd needs a control group of its own, and each nspawn its own /run/systemd. */
const boot = `folder=$1 image=$2 groups=$3; shift 3
for group in $groups; do mkdir -p $group; echo $$ >$group/cgroup.procs; done
mkdir -p /run/systemd; mount -t tmpfs none /run/systemd
mount -t overlay overlay -o "lowerdir=$image,upperdir=$folder/disk,workdir=$folder/work" "$folder/root"
exec "$@"`

export class Container {
  readonly name: string
  readonly address: string
  readonly #around: Surroundings
  readonly #folder: string
  readonly #groups: readonly string[]
  #nspawn: Child | undefined

  constructor(name: string, address: string, around: Surroundings) {
    this.name = name
    this.address = address
    this.#around = around
    this.#folder = join(around.directory, name)
    this.#groups = hierarchies.map((root) => join(root, `${basename(around.directory)}-${name}`))
    this.replaceDisk()
    around.network.add(name, [`${address}/24`])
  }

  /** The machine must be off. It then boots as the image is. */
  replaceDisk(): void {
    rmSync(this.#folder, { recursive: true, force: true })
    for (const part of ["disk/etc", "work", "root"]) mkdirSync(join(this.#folder, part), { recursive: true })
    writeFileSync(join(this.#folder, "disk/etc/hostname"), `${this.name}\n`)
  }

  get isOn(): boolean {
    return this.#nspawn !== undefined
  }

  /** Resolves when the boot is complete. */
  async turnOn(): Promise<void> {
    const { image, network, hosts, options, isUnified } = this.#around
    const namespace = `/run/netns/${network.name(this.name)}`
    network.plug(this.name)
    const nspawn = new Child({
      name: this.name,
      logFile: join(this.#folder, "console"),
      environment: {
        SYSTEMD_NSPAWN_API_VFS_WRITABLE: "network",
        ...(isUnified ? { SYSTEMD_NSPAWN_UNIFIED_HIERARCHY: "1" } : {}),
      },
      program: [
        ...["unshare", "--mount", "sh", "-ec", boot, "boot", this.#folder, image, this.#groups.join(" ")],
        ...["nsenter", `--net=${namespace}`, "systemd-nspawn", "--quiet", "--register=no", "--keep-unit"],
        ...["--boot", "--directory", join(this.#folder, "root"), "--machine", this.name, "--console=passive"],
        ...["--resolv-conf=off", "--timezone=off", "--link-journal=no", `--bind-ro=${hosts}:/etc/hosts`],
        ...[`--network-namespace-path=${namespace}`, "--capability=CAP_NET_ADMIN,CAP_IPC_LOCK"],
        ...options,
      ],
    })
    this.#nspawn = nspawn
    const timeout = {
      what: `${this.name} boots`,
      limit: 120_000,
      interval: 200,
      instead: () => nspawn.lastWords(),
    }
    await waitFor(timeout, async () => {
      if (!nspawn.isRunning) throw new Error(`${this.name} ${nspawn.fate}: ${nspawn.lastWords()}`)
      if (this.#systemd === undefined) return undefined
      return /^(running|degraded)$/m.test((await this.run("systemctl is-system-running")).output) || undefined
    })
  }

  /** Runs `reboot` or `poweroff`, and resolves when the machine is down. It stays off until `turnOn`. */
  async shutDown(command: string): Promise<void> {
    const { output } = await this.run(command)
    const timeout = { what: `${this.name} shuts down`, limit: 180_000, interval: 100, instead: () => output }
    await waitFor(timeout, () => (this.#nspawn?.isRunning ? undefined : true))
    await this.cutPower()
  }

  /** No packet leaves the machine from now on. Its processes and its kernel's addresses and rules are lost. */
  async cutPower(): Promise<void> {
    const { network } = this.#around
    const nspawn = this.#nspawn
    if (nspawn === undefined) return
    network.run(this.name, "ip", ["link", "delete", "eth0"])
    const systemd = this.#systemd
    if (systemd === undefined) await nspawn.kill()
    else process.kill(systemd, "SIGKILL")
    await nspawn.ended
    this.#nspawn = undefined
    execFileSync("find", [...this.#groups, "-depth", "-type", "d", "-delete"])
    execFileSync("ip", ["netns", "delete", network.name(this.name)])
    network.add(this.name, [`${this.address}/24`])
    network.unplug(this.name)
  }

  /** Runs `commands` as root in /root, without a terminal, in a shell that exits at the first failure. */
  run(commands: string): Promise<Outcome> {
    const shell = this.#spawn(["sh", "-ec", commands])
    shell.stdin.end()
    return new Terminal(shell).ended
  }

  /** Returns what the commands print. Throws if one fails, with the end of the agent's log. */
  async must(commands: string): Promise<string> {
    const { status, output } = await this.run(commands)
    if (status === 0) return output
    const log = await this.run("journalctl --unit quorumbeat --lines 40 --output short-precise").then(
      (journal) => journal.output,
      () => "",
    )
    throw new Error(`${commands} on ${this.name}: status ${status}\n${output}\n${log}`)
  }

  /** Repeats `commands` until they succeed, and returns what they then print. */
  until(commands: string): Promise<string> {
    let last = ""
    return waitFor(
      { what: `${commands} on ${this.name}`, limit: 90_000, interval: 500, instead: () => last },
      async () => {
        const { status, output } = await this.run(commands)
        last = output
        return status === 0 ? output : undefined
      },
    )
  }

  atTerminal(command: string): Terminal {
    return new Terminal(this.#spawn(["script", "-qfec", `stty cols 500; exec ${command}`, "/dev/null"]))
  }

  write(path: string, text: string): void {
    const systemd = this.#systemd
    if (systemd === undefined) throw new Error(`${this.name} is off`)
    const file = `/proc/${systemd}/root${path}`
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, text)
  }

  /** A file below /proc/1, such as `net/route`. Undefined if it is missing or the machine is off. */
  peek(path: string): string | undefined {
    try {
      return readFileSync(`/proc/${this.#systemd}/${path}`, "utf8")
    } catch {
      return undefined
    }
  }

  /** The commands lack the capabilities for the clock and for modules, because the kernel is this machine's. */
  #spawn(program: readonly string[]): ChildProcessWithoutNullStreams {
    const systemd = this.#systemd
    if (systemd === undefined) throw new Error(`${this.name} is off`)
    return spawn("nsenter", [
      ...[
        "--target",
        String(systemd),
        "--all",
        "setpriv",
        "--bounding-set",
        "-sys_time,-sys_module,-sys_rawio",
      ],
      ...["env", "--ignore-environment", "--chdir=/root", "HOME=/root", "TERM=xterm", "LANG=C.UTF-8"],
      ...["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin", ...this.#around.environment, ...program],
    ])
  }

  /** The process id of the container's first process, once that is systemd. */
  get #systemd(): number | undefined {
    const pid = this.#nspawn?.pid
    try {
      const children = readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").match(/\d+/g) ?? []
      return children.map(Number).find((child) => readFileSync(`/proc/${child}/comm`, "utf8") === "systemd\n")
    } catch {
      // The process has exited, or one of its short-lived children.
      return undefined
    }
  }
}
