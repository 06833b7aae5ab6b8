/**
 * Vitest calls this before the first end-to-end test. It installs the Debian packages that `needs.ts` lists and this
 * machine is missing, and builds the program once for all test files. Without root or apt nothing is installed, and the tests
 * with unmet requirements are skipped.
 */
import { spawnSync } from "node:child_process"
import { existsSync } from "node:fs"
import { fetchKernel, fetchPackages, isKernelThere } from "../../vm/image.ts"
import { builtProgram, createWorkplace } from "../cluster/workplace.ts"
import { fetchDaemons } from "../containers/daemon-packages.ts"
import { missingFor, type Need, needs } from "../needs.ts"
import { completeNpmCache } from "./npm-cache.ts"

export async function setup(): Promise<void> {
  installMissing(needs)
  // The tests themselves have no network to fetch it by.
  if (missingFor("watchdog").length === 0 && !isKernelThere()) fetchKernel()
  // Installed, it would start libvirt at this machine's next boot.
  if (missingFor("recipes").length === 0) fetchPackages("libvirt-daemon-system", ["libvirt-daemon-system"])
  if (missingFor("debian-units").length === 0) fetchDaemons()
  completeNpmCache()
  process.env[builtProgram] = (await createWorkplace("program")).program
}

export function installMissing(wanted: readonly Pick<Need, "package" | "isThere">[]): void {
  const packages = [
    ...new Set(
      wanted.flatMap(({ package: name, isThere }) => (name === undefined || isThere() ? [] : [name])),
    ),
  ]
  const canInstall = process.getuid?.() === 0 && existsSync("/usr/bin/apt-get")
  if (packages.length === 0 || !canInstall) return
  say(`installing Debian packages for the end-to-end tests: ${packages.join(" ")}`)
  const isInstalled = aptGet("update") && aptGet("install", "--yes", "--no-install-recommends", ...packages)
  if (!isInstalled) say("apt-get failed, so the tests that need these packages are skipped")
}

/** Debian's packages start their servers, unless this program forbids it. The tests start what they need themselves. */
const withoutServers = `
policy=/usr/sbin/policy-rc.d
if [ ! -e $policy ]; then
  trap 'rm -f $policy' EXIT
  trap 'exit 1' INT TERM HUP
  printf '#!/bin/sh\\nexit 101\\n' >$policy
  chmod 755 $policy
fi
apt-get -qq "$@"`

function aptGet(...parameters: readonly string[]): boolean {
  const { status } = spawnSync("sh", ["-c", withoutServers, "apt-get", ...parameters], {
    env: { ...process.env, DEBIAN_FRONTEND: "noninteractive" },
    stdio: ["ignore", "ignore", "inherit"],
  })
  return status === 0
}

function say(text: string): void {
  process.stdout.write(`${text}\n`)
}
