/**
 * What the guests take from Debian's mirror: an installed system, and the oldest and the newest kernel. Each is fetched
 * once, and stays in the cache.
 */
import { execFileSync } from "node:child_process"
import { createHash } from "node:crypto"
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { mirror, unpackKernel } from "../gate/systems.ts"
import { cache, unpackedKernel } from "../image.ts"

/** Mirrors are refused before Linux 6.1, which Debian 12 has. */
export const kernels = { oldest: "bookworm", newest: "sid" }
export type Kernel = keyof typeof kernels

const packages = [
  ...[
    "systemd",
    "systemd-sysv",
    "udev",
    "dbus",
    "kmod",
    "iproute2",
    "nftables",
    "iptables",
    "procps",
    "psmisc",
  ],
  ...[
    "busybox-static",
    "curl",
    "ca-certificates",
    "libatomic1",
    "libstdc++6",
    "strace",
    "e2fsprogs",
    "lvm2",
    "drbd-utils",
  ],
  ...["resource-agents", "pacemaker", "pacemaker-cli-utils", "corosync", "nfs-kernel-server"],
  ...["mariadb-server", "sqlite3", "pdns-server", "pdns-backend-sqlite3", "mosquitto", "mosquitto-clients"],
  ...["podman", "podman-compose", "aardvark-dns", "docker.io", "docker-cli", "docker-compose", "nginx"],
]

/** The folder that stands for `/`. */
export function fetchDebian(): string {
  const digest = createHash("sha256").update(packages.join()).digest("hex").slice(0, 8)
  return cached(`mirror-debian-${digest}`, (folder) => {
    const options = [
      ...["--variant=apt", `--include=${packages.join()}`, "--quiet"],
      "--keyring=/usr/share/keyrings/debian-archive-keyring.gpg",
      ...["doc", "man", "locale", "info"].map((name) => `--dpkgopt=path-exclude=/usr/share/${name}/*`),
      "--dpkgopt=force-unsafe-io",
    ]
    execFileSync("mmdebstrap", [...options, "trixie", folder, `deb ${mirror()} trixie main`], {
      stdio: "inherit",
    })
  })
}

/** Drivers of hardware that no guest has. */
const unused = /\/kernel\/(sound|drivers\/(?!(block|md|dax|virtio|char|watchdog)\/|net\/[^/]+$))/

/** A folder with `vmlinux` and `lib/modules`. Both are unpacked, which would take an emulated processor seconds. */
export function fetchKernelOf(kernel: Kernel): string {
  const suite = kernels[kernel]
  return cached(`mirror-kernel-${suite}`, (folder) => {
    unpackKernel({ name: suite, suite, architecture: "amd64", kernel: "linux-image-amd64" }, folder)
    const files = execFileSync("find", [folder, "-type", "f"], { encoding: "utf8" }).split("\n")
    writeFileSync(
      join(folder, "vmlinux"),
      unpackedKernel(files.find((path) => path.includes("/vmlinuz")) ?? ""),
    )
    for (const path of files.filter((each) => unused.test(each))) rmSync(path)
    execFileSync("find", [folder, "-name", "*.ko.xz", "-exec", "xz", "-d", "{}", "+"])
    execFileSync("depmod", ["-b", folder, versionOf(folder)])
  })
}

export function versionOf(kernelFolder: string): string {
  return readdirSync(join(kernelFolder, "lib/modules")).join()
}

/** `make` fills the folder, unless the cache has it. */
export function cached(name: string, make: (folder: string) => void): string {
  const folder = join(cache, name)
  if (existsSync(folder)) return folder
  const partial = `${folder}.new`
  rmSync(partial, { recursive: true, force: true })
  mkdirSync(partial, { recursive: true })
  make(partial)
  renameSync(partial, folder)
  return folder
}
