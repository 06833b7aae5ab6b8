// Builds the program after npm has installed a clone's dependencies, or before it packs the clone.
//
// `npm install -g GIT-URL` clones the repository and runs `npm install` there, but passes on its own
// settings. That inner command therefore links the clone into the global directory, where the program is to
// be unpacked, and installs no dependencies. This script installs them and replaces the link with an empty
// directory. npm runs it again before packing the clone, so it builds nothing the first time.
//
// This relies on `bundleDependencies` in package.json: npm unpacks a package with bundled dependencies before
// anything else, so that directory is still empty. Source: pacote/lib/git.js and
// @npmcli/arborist/lib/arborist/reify.js of npm 9 to 11.
//
// npm 9 (Debian 13, Ubuntu 24.04) does not link the `node` command of the pinned Node package, because the
// package for another architecture has a command of the same name.
//
// Plain JavaScript, because an old Node must be able to read it.

import { execFileSync, spawnSync } from "node:child_process"
import { existsSync, lstatSync, mkdirSync, readdirSync, symlinkSync, unlinkSync } from "node:fs"
import { join } from "node:path"

const packages = "node_modules"
const command = `${packages}/.bin/node`
const { npm_config_global: isGlobal, npm_config_prefix: prefix = "", npm_execpath: npm = "" } = process.env

const hasPackages = existsSync(`${packages}/esbuild`)

if (!hasPackages) {
  if (isGlobal !== "true" || npm === "") {
    console.error("quorumbeat: the packages that the build needs are missing: run `npm ci` first")
    process.exit(1)
  }
  const settings = ["global", "location", "prefix", "local_prefix", "include", "omit"]
  const env = { ...process.env }
  for (const name of settings) delete env[`npm_config_${name}`]
  const options = ["--omit=dev", "--ignore-scripts", "--no-save", "--no-audit", "--no-fund"]
  execFileSync(process.execPath, [npm, "install", ...options], { env, stdio: "inherit" })
  const folder = join(prefix, "lib/node_modules/quorumbeat")
  if (lstatSync(folder, { throwIfNoEntry: false })?.isSymbolicLink()) {
    unlinkSync(folder)
    mkdirSync(folder)
  }
}

const pinned = readdirSync(packages).find((name) => name.startsWith("node-linux-"))
if (pinned !== undefined && !existsSync(command)) symlinkSync(`../${pinned}/bin/node`, command)

if (hasPackages) {
  const stdio = ["ignore", "ignore", "inherit"]
  process.exitCode = spawnSync("npm", ["run", "--silent", "build"], { stdio }).status ?? 1
}
