/**
 * Two machines with Debian's Heartbeat and Quorumbeat, a serial cable, and a router to ping. The package is only
 * unpacked. Heartbeat reboots a node after a failed stop, so it runs without the means for that.
 */
import { execFile } from "node:child_process"
import { existsSync, readdirSync, readFileSync, realpathSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { promisify } from "node:util"
import { fetchPackages } from "../../vm/image.ts"
import { waitFor } from "../cluster/waiting.ts"
import type { Workplace } from "../cluster/workplace.ts"
import { SerialCable } from "../equipment/serial-cable.ts"
import { Machines } from "../machines/machines.ts"

export const nodes = ["a1", "a2"] as const
export type Product = "heartbeat" | "quorumbeat"

const heartbeat =
  "env HA_STOPRETRYMAX=1 LD_LIBRARY_PATH=/usr/libexec/heartbeat " +
  "setpriv --bounding-set=-sys_boot /usr/libexec/heartbeat/heartbeat"
const daemons = {
  heartbeat: `${heartbeat} -f`,
  quorumbeat: "quorumbeat agent",
}

/** `SCRIPT NAME [NODES] ACTION`. The start fails on NODES. Like many scripts, it fails to stop twice. */
const script = (folder: string): string => `#!/bin/bash
case \${!#} in
  start) echo "$HOSTNAME $*" >>${folder}/starts; [[ $2 != *$HOSTNAME* ]] && touch /run/$1.runs ;;
  stop) rm /run/$1.runs ;;
  status) [ -e /run/$1.runs ] && echo running || { echo stopped; exit 3; } ;;
esac
`

/** Returns the folder with Debian's Heartbeat. Only the first call needs a network. */
export function fetchHeartbeat(): string {
  return fetchPackages("heartbeat", ["heartbeat", "libheartbeat2"])
}

export class HeartbeatPair {
  readonly machines: Machines
  readonly #folder: string
  readonly #haCf: string
  readonly #cable: SerialCable

  /** `haCf` has the lines that both nodes share, besides the nodes and links. */
  constructor({ directory, program }: Workplace, name: string, files: { haCf: string; haresources: string }) {
    const folder = join(directory, name)
    const unpacked = fetchHeartbeat()
    this.#folder = folder
    this.machines = new Machines({
      names: nodes,
      folder,
      interfaces: (host) => [[`10.0.0.${host}/24`]],
      disks: { home: { owner: "hacluster" } },
      overlays: {
        "/etc": ["quorumbeat*", "ha.d"],
        "/run": ["*"],
        "/var/lib": ["quorumbeat*", "heartbeat"],
        "/usr/local/bin": ["quorumbeat*"],
        "/usr/libexec": ["heartbeat"],
        "/usr/share": ["heartbeat"],
        "/usr/lib/heartbeat": ["plugins"],
      },
      setup: `for each in /proc/sysrq-trigger /dev/watchdog* /sbin/reboot /sbin/init; do
  [ ! -e $each ] || mount --bind /dev/null $each
done
for each in /etc/quorumbeat /var/lib/quorumbeat /var/lib/heartbeat; do
  mkdir -p $each $0/kept$each; mount --bind $0/kept$each $each
done
for each in /etc/ha.d /usr/libexec/heartbeat /usr/share/heartbeat /usr/lib/heartbeat/plugins; do
  cp -r ${unpacked}$each $each
done
cp ${unpacked}/usr/lib/lib* $0/host/usr/libexec/heartbeat/* /usr/libexec/heartbeat
cp -r $0/host/usr/lib/heartbeat/plugins /usr/lib/heartbeat
cp $0/host/etc/ha.d/shellfuncs $0/ha.cf ${folder}/haresources ${folder}/authkeys /etc/ha.d
cp ${folder}/app /etc/ha.d/resource.d
mkdir -p /run/heartbeat /run/resource-agents /var/lib/heartbeat/cores/root /var/lib/heartbeat/cores/hacluster
mkdir -p /run/lock
ln -s ${program} /usr/local/bin/quorumbeat`,
    })
    this.machines.addGuest("router")
    this.#cable = new SerialCable([join(folder, "a1.tty"), join(folder, "a2.tty")])
    writeFileSync(join(folder, "haresources"), files.haresources)
    writeFileSync(join(folder, "authkeys"), "auth 1\n1 sha1 test\n", { mode: 0o600 })
    writeFileSync(join(folder, "app"), script(folder), { mode: 0o755 })
    this.#haCf = files.haCf
  }

  /** Ends with Heartbeat started on both nodes. */
  async start(): Promise<void> {
    for (const [index, node] of nodes.entries()) {
      const machine = this.machines.of(node)
      const tty = join(this.#folder, `${node}.tty`)
      await waitFor({ what: "the cable", limit: 30_000 }, () => existsSync(tty) || undefined)
      const lines = [
        `logfile ${machine.folder("ha.log")}`,
        "realtime off",
        "baud 38400",
        `node ${nodes.join(" ")}`,
        `ucast eth0 10.0.0.${2 - index}`,
        `serial ${realpathSync(tty)}`,
        this.#haCf,
      ]
      writeFileSync(machine.folder("ha.cf"), `${lines.join("\n")}\n`)
    }
    await Promise.all(nodes.map((node) => this.boot(node, "heartbeat")))
  }

  async boot(node: string, product: Product): Promise<void> {
    await this.machines.of(node).turnOn()
    this.machines.of(node).start(product, daemons[product].split(" "))
  }

  async stopHeartbeat(node: string): Promise<void> {
    const log = this.machines.of(node).folder("ha.log")
    await this.run(node, `timeout 90 ${heartbeat} -k || { echo "status $?"; tail -n 40 ${log}; exit 1; }`)
  }

  /** In the node's home. Rejects with the output if the commands fail. */
  async run(node: string, commands: string): Promise<string> {
    const machine = this.machines.of(node)
    const [program = "", ...enter] = machine.inside
    const shell = ["sh", "-ec", `cd ${machine.folder("home")}; exec >&2 </dev/null; ${commands}`]
    return (await promisify(execFile)(program, [...enter, ...shell])).stderr
  }

  /** The virtual IPs and programs of each node, for example `a1: 51 mail; a2: 50 web`. */
  placement(): string {
    const parts = this.machines.all.map((machine) => {
      const addresses = machine.ip("address show dev eth0").match(/(?<=10\.0\.0\.)5\d(?=\/24)/g) ?? []
      const files = machine.isOn ? readdirSync(machine.path("/run")) : []
      const programs = files.flatMap((file) => /^(.*)\.runs$/.exec(file)?.[1] ?? [])
      return [`${machine.name}:`, ...[...addresses, ...programs].sort()].join(" ")
    })
    return parts.join("; ")
  }

  /** The starts since the last call, for example `a1 web start`. */
  takeStarts(): readonly string[] {
    const file = join(this.#folder, "starts")
    const lines = readFileSync(file, "utf8").split("\n").slice(0, -1)
    writeFileSync(file, "")
    return lines
  }

  async remove(): Promise<void> {
    await this.machines.remove()
    this.#cable.remove()
  }
}
