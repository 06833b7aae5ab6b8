// The witness's Debian package and archive on a machine with systemd, which is a container here.

import { execFileSync, spawnSync } from "node:child_process"
import { copyFileSync, cpSync, readFileSync, renameSync } from "node:fs"
import { join } from "node:path"
import { afterAll, beforeAll, expect, it } from "vitest"
import { buildArchive } from "../../../node-agent/packaging/archive.ts"
import { buildDebianPackage } from "../../../node-agent/packaging/debian.ts"
import { agentPackage, witnessPackage } from "../../../node-agent/packaging/packages.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { makeDebian } from "../../vm/debian-image.ts"
import { packageOptions } from "../../vm/package-options.ts"
import { missingSteps } from "../../vm/verdict.ts"

const limit = 600_000
const workplace = await createWorkplace("witness-package")
let root: string

const optionsFor = (version: string) => packageOptions(workplace, witnessPackage, version)

beforeAll(async () => {
  root = (await makeDebian(workplace, "none", ["openssl", "curl", "iproute2", "tar", "gzip"])).root
  const add = (name: string, built: string) => renameSync(built, join(root, "packages", name))
  add("witness-old.deb", await buildDebianPackage(optionsFor("0.0.1")))
  add("witness-new.deb", await buildDebianPackage(optionsFor("0.0.2")))
  add("witness.tar.gz", await buildArchive(optionsFor("0.0.2")))
  add("agent.tar.gz", await buildArchive({ ...optionsFor("0.0.2"), package: agentPackage }))
  const scenario = join(import.meta.dirname, "../../vm/guest-witness.sh")
  copyFileSync(scenario, join(root, "packages/guest-package.sh"))
}, limit)

afterAll(() => removeWorkplace(workplace))

const url = "https://192.0.2.7:8787"
const steps = [
  `installed enabled active: serving ${url}`,
  "runs-as quorumbeat-witness, mode 700",
  "exposure-is-low",
  `invited 0 .*${url}`,
  "initialised 0",
  "node-reaches-the-witness",
  "same-after-a-crash-of-workerd",
  "same-after-a-kill",
  "same-after-the-upgrade",
  "node-reaches-it-after-the-upgrade",
  "port-in-use .*TCP port 8787 is in use",
  "invite-while-down 1 .*systemctl status quorumbeat-witness",
  "same-once-the-port-is-free",
  "removed inactive .*witness.key",
  "same-after-reinstalling",
  "key-lost failed .*witness.key is missing",
  "same-after-the-restore",
  "node-reaches-it-after-the-restore",
  "node-reaches-it-with-two-keys",
  "rotated 0",
  "node-reaches-it-with-the-next-key",
  "invited-after-the-rotation 0",
  "every-stop-was-prompt",
  "purged",
  `archive active: serving ${url}`,
  "settings active: serving https://witness.example, 200",
  "invited-behind-nat 0 .*https://witness.example",
  'corrected-url 0 url = "https://192.0.2.7"',
]

it("it is installed, invites a node, and survives crashes, an upgrade, a restore and a key rotation", {
  timeout: limit,
}, () => {
  const words = ["--register=no", "--keep-unit", "--private-network", "--boot", "-D", root]
  const { error } = spawnSync("systemd-nspawn", words, { timeout: limit, killSignal: "SIGKILL" })
  const lines = readFileSync(join(root, "var/log/scenario"), "utf8").split("\n")
  const missing = missingSteps(lines, steps)
  expect({ error, missing }, lines.join("\n")).toEqual({ missing: [] })
})

it("lintian finds no errors", { timeout: limit }, async () => {
  // Lintian would spend a minute on workerd, which is as its makers publish it.
  const workerd = join(workplace.directory, "stand-in")
  cpSync("/bin/true", join(workerd, "bin/workerd"))
  const file = await buildDebianPackage({ ...optionsFor("0.0.1"), workerd, compression: "gzip" })
  const found = execFileSync("lintian", ["--allow-root", "--fail-on", "none", file], {
    encoding: "utf8",
    env: { ...process.env, LC_ALL: "C.UTF-8" },
  })
  expect(found.split("\n").filter((line) => line.startsWith("E:"))).toEqual([])
})
