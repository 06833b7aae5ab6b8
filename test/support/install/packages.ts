/** Installs Debian packages for the tests. None of their servers starts, neither now nor at the next boot. */
import { spawnSync } from "node:child_process"
import { existsSync } from "node:fs"
import type { Need } from "../needs.ts"

export function missingPackages(wanted: readonly Pick<Need, "package" | "isThere">[]): readonly string[] {
  const names = wanted.flatMap(({ package: name, isThere }) =>
    name === undefined || isThere() ? [] : [name],
  )
  return [...new Set(names)]
}

export function canInstall(): boolean {
  return process.getuid?.() === 0 && existsSync("/usr/bin/apt-get")
}

/** Returns whether the packages are there now. */
export function installMissing(wanted: readonly Pick<Need, "package" | "isThere">[]): boolean {
  const packages = missingPackages(wanted)
  if (packages.length === 0) return true
  if (!canInstall()) return false
  process.stdout.write(`installing these Debian packages, with their dependencies: ${packages.join(" ")}\n`)
  const { status } = spawnSync("bash", [`${import.meta.dirname}/without-servers.sh`, ...packages], {
    stdio: ["ignore", "inherit", "inherit"],
  })
  return status === 0
}
