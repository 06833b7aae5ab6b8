/** Fetches npm packages for any architecture, because npm installs only those for the local machine. */
import { execFileSync } from "node:child_process"
import { createHash } from "node:crypto"
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join, resolve } from "node:path"

interface Lockfile {
  readonly packages: Readonly<Record<string, { readonly version: string; readonly integrity?: string }>>
}

const root = resolve(import.meta.dirname, "../..")

/**
 * Unpacks the version pinned in package-lock.json into the new directory `to`. Throws if the downloaded file
 * does not match the lock file's checksum.
 */
export function unpackNpmPackage(name: string, to: string): void {
  const lockfile: Lockfile = JSON.parse(readFileSync(join(root, "package-lock.json"), "utf8"))
  const locked = lockfile.packages[`node_modules/${name}`]
  if (locked?.integrity === undefined) throw new Error(`package-lock.json has no checksum for ${name}`)
  const folder = mkdtempSync(join(tmpdir(), "quorumbeat-npm-"))
  try {
    const options = ["--prefer-offline", "--silent", "--pack-destination", folder]
    execFileSync("npm", ["pack", `${name}@${locked.version}`, ...options], {
      cwd: folder,
      stdio: ["ignore", "ignore", "inherit"],
    })
    const archive = join(folder, readdirSync(folder).find((file) => file.endsWith(".tgz")) ?? "")
    const integrity = `sha512-${createHash("sha512").update(readFileSync(archive)).digest("base64")}`
    if (integrity !== locked.integrity)
      throw new Error(
        `${name}@${locked.version}: has the checksum ${integrity}, expected ${locked.integrity}`,
      )
    mkdirSync(to, { recursive: true })
    execFileSync("tar", ["-xzf", archive, "--strip-components=1", "--no-same-owner", "-C", to])
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}
