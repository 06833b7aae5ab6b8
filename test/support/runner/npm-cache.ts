/**
 * npm's cache, from which a test installs the program, because tests have no network. After `npm ci` the cache has the files of
 * all packages, but not the registry's metadata, which npm needs where there is no lock file.
 */
import { execFileSync, spawnSync } from "node:child_process"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import packageJson from "../../../package.json" with { type: "json" }

/** The environment variable by which the processes of a run know that the cache is complete. */
const foundComplete = "TEST_NPM_CACHE_IS_COMPLETE"

export function isNpmCacheComplete(): boolean {
  return process.env[foundComplete] !== undefined || resolveDependencies("--offline")
}

/** Asks the registry for the metadata that is missing from the cache. */
export function completeNpmCache(): void {
  if (isNpmCacheComplete() || resolveDependencies("--prefer-offline")) process.env[foundComplete] = "true"
}

/** Installs nothing: npm only finds out what it would install. */
function resolveDependencies(option: string): boolean {
  const folder = mkdtempSync(join(tmpdir(), "quorumbeat-npm-"))
  try {
    const { dependencies, optionalDependencies } = packageJson
    writeFileSync(join(folder, "package.json"), JSON.stringify({ dependencies, optionalDependencies }))
    const parameters = [
      "install",
      "--package-lock-only",
      "--ignore-scripts",
      "--no-audit",
      "--no-fund",
      option,
    ]
    return spawnSync("npm", parameters, { cwd: folder, stdio: "ignore" }).status === 0
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

/** As an operator's shell has it: without the Node that `npm run` and `npx` put first. */
const path = (process.env.PATH ?? "")
  .split(":")
  .filter((each) => !each.includes("node_modules") && !each.includes("node-gyp-bin"))
  .join(":")
const settings = Object.keys(process.env).filter((name) => /^npm_|^NODE_/.test(name))
const environment = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !settings.includes(name))),
  PATH: path,
  npm_config_offline: "true",
}

export function offlineShell(command: string, directory: string): string {
  return execFileSync("sh", ["-ec", command], {
    cwd: directory,
    env: environment,
    encoding: "utf8",
    stdio: ["ignore", "pipe", "pipe"],
  }).trim()
}
