/**
 * What a pair of virtual machines boots: a small Debian with the agent and a file system, in one archive that stays in
 * memory. The init process runs what comes over the serial port (guest-pair.sh).
 */
import { execFileSync } from "node:child_process"
import { chmodSync, copyFileSync, existsSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { install } from "../../node-agent/packaging/installation.ts"
import { dependenciesOf, installPackages, unpackPackages } from "./debian-image.ts"
import { fetchKernel, type Image, installWithDependencies, kernelFile } from "./image.ts"

const wanted = [
  ...["bash", "coreutils", "dash", "sed", "grep", "mawk", "util-linux", "mount", "procps", "psmisc", "kmod"],
  ...[
    "debianutils",
    "e2fsprogs",
    "iproute2",
    "nftables",
    "libc-bin",
    "libc6",
    "libatomic1",
    "libstdc++6",
    "libgcc-s1",
  ],
]

/** Links that the installation of the packages makes. */
const alternatives = { "bin/sh": "dash", "usr/bin/awk": "mawk", "usr/bin/which": "which.debianutils" }

/** Loaded in this order. The first one is a part of others that no file names. */
const modules = ["crc32c_generic", "virtio_pci", "virtio_blk", "virtio_net", "nf_tables", "ext4"]

export interface PairContents {
  /** Kernel modules to load at boot. */
  readonly modules: readonly string[]
  /** Kernel modules that are only put into /modules. */
  readonly unloaded?: readonly string[]
  /** Packages of this machine, with their dependencies. */
  readonly packages?: readonly string[]
  /** Packages that are downloaded and unpacked, without their dependencies. */
  readonly fetched: readonly string[]
  /** Texts by path. */
  readonly files: Readonly<Record<string, string>>
}

export async function makePairImage(workplace: string, contents: PairContents): Promise<Image> {
  const { packages = [], fetched, files } = contents
  fetchKernel()
  const root = join(workplace, "pair")
  mkdirSync(root, { recursive: true })
  // Of resource-agents only the files, because what it depends on is for other agents.
  installPackages(root, [...dependenciesOf([...wanted, ...packages]), "resource-agents"])
  unpackPackages(root, fetched)
  await install({ root, prefix: "/usr", architecture: "amd64", version: "0.0.1" })
  mkdirSync(join(root, "modules"))
  const order = [...modules, ...contents.modules].flatMap((name) =>
    installWithDependencies(name, join(root, "modules")),
  )
  for (const name of contents.unloaded ?? []) installWithDependencies(name, join(root, "modules"))
  writeFileSync(join(root, "modules/order"), `${[...new Set(order)].join("\n")}\n`)
  copyFileSync(join(import.meta.dirname, "guest-pair.sh"), join(root, "init"))
  chmodSync(join(root, "init"), 0o755)
  for (const [path, program] of Object.entries(alternatives))
    if (!existsSync(join(root, path))) symlinkSync(program, join(root, path))
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(join(root, path, ".."), { recursive: true })
    writeFileSync(join(root, path), text, { mode: 0o600 })
  }
  execFileSync("ldconfig", ["-r", root])
  const archive = join(workplace, "pair.cpio")
  execFileSync("sh", ["-c", `find . | cpio -o -H newc --quiet > ${archive}`], { cwd: root })
  return { kernel: kernelFile(), archive }
}
