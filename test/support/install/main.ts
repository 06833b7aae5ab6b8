/** `npm run test:install`: installs the Debian packages that the slow tests need and this machine lacks. */
import { needs } from "../needs.ts"
import { canInstall, installMissing, missingPackages } from "./packages.ts"

const usage = `Usage: npm run test:install [-- --dry-run]

Installs the Debian packages that the slow tests need, and leaves their servers stopped and disabled. Needs root.

  --dry-run   only list the missing packages`

function main(words: readonly string[]): number {
  if (words.includes("--help")) return say(usage, 0)
  if (words.some((word) => word !== "--dry-run")) return say(usage, 2)
  const missing = missingPackages(needs).join(" ")
  if (missing === "") return say("all packages that the tests need are installed", 0)
  if (words.includes("--dry-run")) return say(`missing Debian packages: ${missing}`, 0)
  if (!canInstall()) return say(`installing needs root and apt-get; missing Debian packages: ${missing}`, 1)
  return installMissing(needs) ? 0 : say("apt-get failed", 1)
}

function say(text: string, exitStatus: number): number {
  process.stdout.write(`${text}\n`)
  return exitStatus
}

process.exitCode = main(process.argv.slice(2))
