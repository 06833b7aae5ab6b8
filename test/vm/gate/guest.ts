/**
 * Boots one system with the files of the Debian packages, and runs `probe.ts` in it. The guest's clocks count its
 * instructions, so load on this machine does not make it late.
 */
import { execFileSync, spawn } from "node:child_process"
import { appendFileSync, copyFileSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { createInterface } from "node:readline"
import { buildDebianPackage } from "../../../node-agent/packaging/debian.ts"
import type { Architecture } from "../../../node-agent/packaging/installation.ts"
import { agentPackage, witnessPackage } from "../../../node-agent/packaging/packages.ts"
import type { Workplace } from "../../support/cluster/workplace.ts"
import { installMissing } from "../../support/install/packages.ts"
import { isOnPath } from "../../support/needs.ts"
import { bundle, packFolder } from "../image.ts"
import { processor } from "../machine.ts"
import { packageOptions } from "../package-options.ts"
import { fetchSystem, type System } from "./systems.ts"
import { virtual } from "./traffic.ts"

const emulators = {
  amd64: {
    program: "qemu-system-x86_64",
    from: "qemu-system-x86",
    machine: ["-cpu", processor],
    serial: "ttyS0",
  },
  arm64: {
    program: "qemu-system-aarch64",
    from: "qemu-system-arm",
    machine: ["-M", "virt", "-cpu", "cortex-a72"],
    serial: "ttyAMA0",
  },
} as const

/** In ms, for a guest that hangs. */
const timeout = 30 * 60_000

/** Throws unless all checks pass. `trace` gets the guest's other output. */
export async function checkSystem(
  system: System,
  workplace: Workplace,
  say: (text: string) => void,
  trace: (text: string) => void,
): Promise<void> {
  const { program, from, machine, serial } = emulators[system.architecture]
  for (const [tool, name] of [
    [program, from],
    ["depmod", "kmod"],
  ] as const) {
    installMissing([{ package: name, isThere: () => isOnPath(tool) }])
    if (!isOnPath(tool)) throw new Error(`${tool} is missing (package ${name})`)
  }
  const { kernel, archive } = fetchSystem(system)
  // The kernel unpacks one archive after the other.
  const initrd = join(workplace.directory, "gate.cpio")
  copyFileSync(archive, initrd)
  appendFileSync(initrd, readFileSync(await packagesFor(system.architecture, workplace)))
  const guest = spawn(
    program,
    [
      ...[...machine, "-accel", "tcg", "-icount", "shift=0,sleep=off", "-m", "2048", "-nodefaults"],
      ...["-display", "none", "-no-reboot", "-serial", "stdio", "-kernel", kernel, "-initrd", initrd],
      ...[
        "-append",
        `console=${serial} loglevel=1 panic=-1 mitigations=off audit=1 audit_backlog_limit=8192 cryptomgr.notests norandmaps`,
      ],
    ],
    { stdio: ["ignore", "pipe", "inherit"], timeout },
  )
  const lines: string[] = []
  for await (const line of createInterface({ input: guest.stdout })) {
    lines.push(line)
    if (/VM (system|ok|FAIL) /.test(line)) say(line.replace(/.*?VM/, "    "))
    else trace(line)
  }
  if (!lines.some((line) => line.endsWith("VM done")))
    throw new Error(`the guest did not finish:\n${lines.slice(-30).join("\n")}`)
  const failed = lines.filter((line) => line.includes("VM FAIL ")).length
  if (failed > 0) throw new Error(`${failed} of its checks failed; --verbose shows the agent's log`)
}

async function packagesFor(architecture: Architecture, workplace: Workplace): Promise<string> {
  const archive = join(workplace.directory, `packages-${architecture}.cpio`)
  if (existsSync(archive)) return archive
  const root = join(workplace.directory, architecture)
  // The end-to-end tests run the witness on amd64.
  for (const each of architecture === "amd64" ? [agentPackage] : [agentPackage, witnessPackage]) {
    const local = packageOptions(workplace, each, "0.0.1")
    const foreign = { ...local, architecture, node: undefined, workerd: undefined }
    const file = await buildDebianPackage(architecture === local.architecture ? local : foreign)
    execFileSync("dpkg-deb", ["-x", file, root])
    for (const path of [file, local.workplace]) rmSync(path, { recursive: true })
  }
  // Beside the agent, they find its native library.
  bundle("gate/probe.ts", join(root, "usr/lib/quorumbeat/probe.mjs"))
  bundle("../support/virtual-ips/gate-driver.ts", join(root, "usr/lib/quorumbeat/gate-driver.mjs"))
  copyFileSync(join(import.meta.dirname, "init.sh"), join(root, "init"))
  initialise(root, workplace.program)
  packFolder(root, archive)
  rmSync(root, { recursive: true })
  return archive
}

/** Runs on this machine, because each start of Node costs a guest several seconds. */
function initialise(root: string, program: string): void {
  const cwd = join(root, "etc/quorumbeat")
  const run = (...words: readonly string[]): string =>
    execFileSync(process.execPath, [program, ...words], { cwd, encoding: "utf8", stdio: "pipe" })
  const key = run("keygen", "node.key").trim().split("\n").at(-1)
  writeFileSync(
    join(cwd, "cluster.toml"),
    `cluster = "vm"
version = 1
profile = "industrial"
site = [{ name = "here" }]
node = [{ id = 1, name = "a1", site = "here", links = ["127.0.0.1"], public_key = "${key}" }]

[[service]]
name = "web"
resource = [
  { kind = "ip", name = "ipv4", address = "${virtual.ipv4}/24" },
  { kind = "ip", name = "ipv6", address = "${virtual.ipv6}/64" },
]
`,
  )
  const files = ["--config", "cluster.toml", "--key", "node.key", "--ring-key", "ring.key"]
  run("init", "--node", "a1", "--new-ring-key", ...files, "--state-dir", join(root, "var/lib/quorumbeat"))
}
