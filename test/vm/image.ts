/**
 * What the virtual machine boots: a Debian kernel, unpacked and not installed, and everything else in one archive that
 * stays in memory: busybox, Node, the built agent with its one native package, and a cluster of one node.
 */
import { execFileSync } from "node:child_process"
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs"
import { homedir } from "node:os"
import { dirname, join, resolve } from "node:path"
import { zstdDecompressSync } from "node:zlib"
import { buildSync } from "esbuild"
import { agentBundles } from "../../node-agent/build.ts"
import { copyRuntimeFiles, koffiPackages } from "../../node-agent/packaging/installation.ts"
import { timeoutSeconds } from "./scenarios.ts"
import { installSystemd, systemdPrograms, systemdServices } from "./systemd-image.ts"

export interface Image {
  readonly kernel: string
  readonly archive: string
}

const root = resolve(import.meta.dirname, "../..")
/** Kernels are fetched once. */
export const cache = join(homedir(), ".cache/quorumbeat-vm")
/** Debian's and Ubuntu's newest kernel. The flavour for clouds does not have the driver of the emulated hardware. */
const kernelPackages = ["linux-image-amd64", "linux-image-generic"]
/** Some kernels have the first one built in. */
const drivers = ["watchdog", "i6300esb", "softdog"]
/** Of the gate, in this order. The first one is a part of others that no file names. */
const gateModules = ["crc32c_generic", "nf_tables"]

/** Of the bundle `program`, into `workplace`. Takes some seconds. */
export function makeImage(program: string, workplace: string): Image {
  fetchKernel()
  const folder = join(workplace, "root")
  for (const name of ["bin", "usr/bin", "app", "modules"]) mkdirSync(join(folder, name), { recursive: true })
  installProgram(folder, "bin/busybox", which("busybox"))
  installProgram(folder, "usr/bin/node", process.execPath)
  installProgram(folder, "usr/bin/flock", which("flock"))
  for (const driver of drivers) installModule(driver, join(folder, "modules"))
  const gate = gateModules.flatMap((name) => installWithDependencies(name, join(folder, "modules")))
  writeFileSync(join(folder, "modules/gate"), `${gate.join("\n")}\n`)
  installProgram(folder, "init", join(import.meta.dirname, "guest-init.sh"))
  installProgram(folder, "app/job.sh", join(import.meta.dirname, "job.sh"))
  for (const name of ["quorumbeat.js", ...agentBundles])
    copyFileSync(join(dirname(program), name), join(folder, "app", name))
  for (const name of koffiPackages("amd64"))
    copyRuntimeFiles(join(root, "node_modules", name), join(folder, "app/node_modules", name))
  writeFileSync(join(folder, "app/block.cjs"), blocker)
  for (const probe of ["clock-probe", "serial-probe"]) bundle(`${probe}.ts`, join(folder, `app/${probe}.mjs`))
  for (const [to, from] of Object.entries(systemdPrograms)) installProgram(folder, to, from)
  installProgram(folder, "app/guest-systemd.sh", join(import.meta.dirname, "guest-systemd.sh"))
  installSystemd(folder)
  configure(join(folder, "app"), program)
  const archive = join(workplace, "initrd.cpio")
  packFolder(folder, archive)
  return { kernel: kernelFile(), archive }
}

/** Writes an initramfs. */
export function packFolder(folder: string, archive: string): void {
  execFileSync("sh", ["-c", 'find . | cpio -o -H newc --quiet > "$0"', archive], { cwd: folder })
}

/** Bundles a program of the tests for a guest. */
export function bundle(source: string, outfile: string): void {
  buildSync({
    entryPoints: [join(import.meta.dirname, source)],
    ...{ outfile, bundle: true, format: "esm", platform: "node", external: ["koffi"], logLevel: "error" },
  })
}

/** Unpacked, because an emulated CPU would need some seconds for that. */
export function kernelFile(): string {
  const file = join(unpacked, "boot/vmlinux")
  if (existsSync(file)) return file
  writeFileSync(`${file}.new`, unpackedKernel(packedKernelFile()))
  renameSync(`${file}.new`, file)
  return file
}

export function unpackedKernel(vmlinuz: string): Buffer {
  return decompressed(payloadOf(readFileSync(vmlinuz)))
}

/** As a boot loader starts it. */
export function packedKernelFile(): string {
  const [vmlinuz = ""] = readdirSync(join(unpacked, "boot")).filter((name) => name.startsWith("vmlinuz-"))
  return join(unpacked, "boot", vmlinuz)
}

/** The compressed kernel in a file that a boot loader starts (Linux, Documentation/arch/x86/boot.rst). */
function payloadOf(image: Buffer): Buffer {
  const codeSectors = image.readUInt8(0x1f1) + 1
  const begin = codeSectors * 512 + image.readUInt32LE(0x248)
  // Its last four bytes are the length of the unpacked kernel.
  return image.subarray(begin, begin + image.readUInt32LE(0x24c) - 4)
}

/** Preloaded into the agent: at this signal its loop hangs forever, as after a bug. */
const blocker = `process.on("SIGUSR2", () => { for (;;); })\n`

const unpacked = join(cache, "kernel")

export function isKernelThere(): boolean {
  return existsSync(join(unpacked, "boot"))
}

/** Downloads the kernel's packages and unpacks them, if that was not done before. */
export function fetchKernel(): void {
  if (isKernelThere()) return
  let names = kernelParts()
  if (names.length === 0) {
    aptGet("update")
    names = kernelParts()
  }
  if (names.length === 0) throw new Error(`apt knows none of the packages ${kernelPackages.join(", ")}`)
  fetchPackages("kernel", names)
}

/** Downloads packages and unpacks them, if that was not done before. Returns the folder. Installs nothing. */
export function fetchPackages(
  name: string,
  packages: readonly string[],
  form: "unpacked" | "packed" = "unpacked",
): string {
  const folder = join(cache, name)
  if (existsSync(folder)) return folder
  const partial = `${folder}.new`
  rmSync(partial, { recursive: true, force: true })
  mkdirSync(partial, { recursive: true })
  aptGet("download", ...packages)
  for (const file of readdirSync(cache).filter((each) => each.endsWith(".deb"))) {
    if (form === "packed") copyFileSync(join(cache, file), join(partial, file))
    else execFileSync("dpkg-deb", ["-x", join(cache, file), partial])
    rmSync(join(cache, file))
  }
  renameSync(partial, folder)
  return folder
}

function aptGet(...parameters: readonly string[]): void {
  mkdirSync(cache, { recursive: true })
  execFileSync("apt-get", ["-qq", "-o", "APT::Sandbox::User=root", ...parameters], {
    cwd: cache,
    stdio: ["ignore", "ignore", "inherit"],
  })
}

/** The packages with the newest kernel and its modules. Empty if apt knows none, or does not yet. */
function kernelParts(): readonly string[] {
  const found = new Set(kernelPackages)
  // Names are added while the loop runs: packages that a found one depends on.
  for (const name of found) for (const part of dependenciesOf(name)) found.add(part)
  return [...found].filter((name) => !kernelPackages.includes(name))
}

function dependenciesOf(name: string): readonly string[] {
  try {
    const output = execFileSync("apt-cache", ["depends", name], {
      encoding: "utf8",
      stdio: ["ignore", "pipe", "ignore"],
    })
    return [...output.matchAll(/Depends: (linux-(?:image|modules)\S+)/g)].map(([, part = ""]) => part)
  } catch {
    // apt does not know the package.
    return []
  }
}

/** Names of what was installed, in the order in which it is loaded. */
export function installWithDependencies(name: string, folder: string): readonly string[] {
  const module = installModule(name, folder)
  if (module === undefined) return []
  const [, dependencies = ""] = /\0depends=([^\0]*)\0/.exec(module.toString("latin1")) ?? []
  const needed = dependencies.split(",").filter((each) => each !== "")
  return [...needed.flatMap((each) => installWithDependencies(each, folder)), name]
}

/**
 * Distributions compress modules in different ways, and the virtual machine reads none of them. `undefined` if the
 * kernel has it built in.
 */
function installModule(name: string, folder: string): Buffer | undefined {
  moduleFiles ??= readdirSync(unpacked, { recursive: true, encoding: "utf8" })
  const file = moduleFiles.find((path) => path.includes(`/${name}.ko`))
  if (file === undefined) return undefined
  const module = decompressed(readFileSync(join(unpacked, file)))
  writeFileSync(join(folder, `${name}.ko`), module)
  return module
}

/** As Debian (xz) and Ubuntu (zstd) compress kernels and modules. Anything else is returned as it is. */
function decompressed(data: Buffer): Buffer {
  const magic = data.toString("hex", 0, 4)
  if (magic === "fd377a58") return execFileSync("xz", ["-dc"], { input: data, maxBuffer: 1 << 28 })
  return magic === "28b52ffd" ? zstdDecompressSync(data) : data
}

let moduleFiles: readonly string[] | undefined

/** A program with the shared libraries that it was linked with. */
export function installProgram(folder: string, to: string, from: string): void {
  const target = join(folder, to)
  mkdirSync(dirname(target), { recursive: true })
  copyFileSync(realpathSync(from), target)
  chmodSync(target, 0o755)
  for (const library of librariesOf(from)) {
    const path = join(folder, library)
    if (existsSync(path)) continue
    mkdirSync(dirname(path), { recursive: true })
    copyFileSync(realpathSync(library), path)
  }
}

function librariesOf(program: string): readonly string[] {
  try {
    const output = execFileSync("ldd", [program], { encoding: "utf8", stdio: ["ignore", "pipe", "ignore"] })
    return [...output.matchAll(/(\/\S+)/g)].flatMap(([, path]) => path ?? [])
  } catch {
    // A script, or linked statically.
    return []
  }
}

export function which(program: string): string {
  return execFileSync("sh", ["-c", `command -v ${program}`], { encoding: "utf8" }).trim()
}

const watchedJob = `
[[service]]
name = "job"
proof = "watchdog"

[[service.resource]]
kind = "command"
name = "job"
start = ["/app/job.sh", "start"]
stop = ["/app/job.sh", "stop"]
monitor = ["/app/job.sh", "monitor"]
`

/** One node, one service that nothing but the watchdog ends; or two that are units of systemd. */
function configure(folder: string, program: string): void {
  const file = (name: string) => join(folder, name)
  const keys = ["--key", file("node.key"), "--ring-key", file("ring.key"), "--state-dir", file("state")]
  const run = (config: string) =>
    execFileSync(
      process.execPath,
      [program, "init", "--config", config, "--node", "a1", "--new-ring-key", ...keys],
      { encoding: "utf8", stdio: ["ignore", "pipe", "pipe"] },
    )
  const publicKey = publicKeyOf(() => run(file("example.toml")))
  const cluster = (node: string): string => `
cluster = "vm"
profile = "relaxed"
version = 1

[[site]]
name = "here"

[[node]]
id = 1
name = "a1"
site = "here"
links = ["127.0.0.1"]
public_key = "${publicKey}"
${node}
`
  const watchdog = `watchdog = { timeout_s = ${timeoutSeconds}, device = "/dev/watchdog0" }`
  writeFileSync(file("cluster.toml"), `${cluster(watchdog)}${watchedJob}`)
  const idleWatchdog = "watchdog = { timeout_s = 60, on_demand = true }"
  writeFileSync(file("cluster-systemd.toml"), `${cluster(idleWatchdog)}${systemdServices}`)
  run(file("cluster.toml"))
}

/** `init` prints it, and ends with status 1 because the configuration is still to be written. */
function publicKeyOf(run: () => string): string {
  let output = ""
  try {
    output = run()
  } catch (cause) {
    if (!(cause instanceof Error && "stdout" in cause)) throw cause
    output = String(cause.stdout)
  }
  const key = /[A-Za-z0-9_-]{42}[AEIMQUYcgkosw048]/.exec(output)?.[0]
  if (key === undefined) throw new Error(`no public key in: ${output}`)
  return key
}
