// The Debian package for this machine's architecture: its contents, and its lifecycle on a machine with systemd, which is a container
// here. `npm run test:vm -- i6300esb:package` shows the same lifecycle in a virtual machine.

import { execFileSync, spawnSync } from "node:child_process"
import { chmodSync, copyFileSync, existsSync, readdirSync, readFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest"
import { exampleConfig } from "../../../node-agent/cli/config/example.ts"
import { MockCloudflare } from "../../support/cloudflare/cloudflare.ts"
import { Operator } from "../../support/cloudflare/operator.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { Authority } from "../../support/equipment/certificates.ts"
import { makeDebian, type SmallDebian } from "../../vm/debian-image.ts"
import { missingSteps, packageSteps } from "../../vm/verdict.ts"

const limit = 300_000
const workplace = await createWorkplace("debian")
let debian: SmallDebian

beforeAll(async () => {
  debian = await makeDebian(workplace, "none", ["nftables", "iproute2"])
}, limit)

afterAll(() => removeWorkplace(workplace))

it("the program runs on the Node in it, and calls the C library", () => {
  const program = join(debian.contents, "usr/lib/quorumbeat")
  const run = (...parameters: readonly string[]): string =>
    execFileSync(join(program, "quorumbeat-node"), parameters, { cwd: program, encoding: "utf8", env: {} })
  expect(run("quorumbeat.js", "version")).toMatch(/^quorumbeat .* \(Node 26\./)
  const call = `import("koffi").then(({ default: koffi }) => console.log(koffi.load("libc.so.6").func("int getpid()")() === process.pid))`
  expect(run("--input-type=module", "-e", call)).toBe("true\n")
})

it("it depends on the package of each library that its Node loads", () => {
  const output = (program: string, ...parameters: readonly string[]): string =>
    execFileSync(program, parameters, { encoding: "utf8" })
  const loaded = output("ldd", join(debian.contents, "usr/lib/quorumbeat/quorumbeat-node"))
  const patterns = [...loaded.matchAll(/=> \S*(\/[^/\s]+\/[^/\s]+) /g)].map(([, path]) => `*${path}`)
  const owners = new Set(output("dpkg-query", "--search", ...patterns).match(/^[^\s:]+(?=:)/gm))
  const depends = output("dpkg-deb", "--field", debian.file, "Depends").match(/lib[^\s,]+/g)
  expect(new Set(depends)).toEqual(owners)
})

it("it has the Worker that `witness deploy` uploads, and neither npm nor workerd", () => {
  const contents = execFileSync("dpkg-deb", ["-c", debian.file], { encoding: "utf8" })
  expect(contents).toContain("./usr/bin/quorumbeat -> ../lib/quorumbeat/quorumbeat.js")
  expect(contents).toContain("./usr/lib/quorumbeat/witness.js")
  expect(contents).not.toMatch(/workerd|wrangler|\/npm/)
})

it("it has the documents, with every file that they link to, where cluster.toml says", () => {
  const folder = join(debian.contents, "usr/share/doc/quorumbeat")
  const pages = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((name) =>
    name.endsWith(".md"),
  )
  expect(pages).toEqual(expect.arrayContaining(["README.md", "docs/README.md", "protocol/SPEC.md"]))
  const targets = pages.flatMap((page) =>
    [...readFileSync(join(folder, page), "utf8").matchAll(/(?:\]\(|src=")(?!https?:)([^)#"]+)/g)].map(
      ([, link = ""]) => join(folder, dirname(page), link),
    ),
  )
  expect(targets.length).toBeGreaterThan(100)
  expect(targets.filter((path) => !existsSync(path))).toEqual([])
  const [named = "/nowhere"] = /\/usr\/\S+\.md/.exec(exampleConfig("a1", "KEY")) ?? []
  expect(readFileSync(join(debian.contents, named), "utf8")).toMatch(/^# Configuration/)
})

it("its files deploy a witness, to a mock of Cloudflare", async () => {
  const { directory } = workplace
  const authority = new Authority(directory)
  const cloudflare = new MockCloudflare(join(directory, "cloudflare"), (host) => authority.issue(host))
  await cloudflare.start()
  onTestFinished(() => cloudflare.stop())
  const program = join(debian.contents, "usr/lib/quorumbeat/quorumbeat.js")
  const operator = new Operator({ directory, program }, cloudflare, authority.file)
  const outcome = await operator.quorumbeat("witness deploy --timeout 60")
  expect(outcome).toEqual({ status: 0, output: expect.stringContaining("quorumbeat init qbw1.") })
})

it("it is installed, started, killed, upgraded, removed, reinstalled and purged, while a second node keeps the service running", {
  timeout: 2 * limit,
}, () => {
  expectSteps("guest-package.sh", packageSteps)
})

it("[GB4] [GB6] [GB7] the gate of a stopped or killed agent closes again after a reload of the firewall", {
  timeout: 2 * limit,
}, () => {
  // The script ends at the first step that fails.
  expectSteps("guest-gate-watcher.sh", [
    "nat-closed-after-stop",
    "lo-closed-after-kill",
    "closed-before-agent",
    "open-without-services",
  ])
})

function expectSteps(script: string, steps: readonly string[]): void {
  copyFileSync(join(import.meta.dirname, "../../vm", script), join(debian.root, "packages/guest-package.sh"))
  chmodSync(join(debian.root, "packages/guest-package.sh"), 0o755)
  const words = ["--register=no", "--keep-unit", "--private-network", "--boot", "-D", debian.root]
  const { error } = spawnSync("systemd-nspawn", words, { timeout: limit, killSignal: "SIGKILL" })
  const lines = readFileSync(join(debian.root, "var/log/scenario"), "utf8").split("\n")
  expect({ error, missing: missingSteps(lines, steps) }, lines.join("\n")).toEqual({ missing: [] })
}

it("lintian finds no errors", () => {
  // Lintian would look at Node for most of its time, which is as its makers publish it, and then at the manual pages, which all
  // come from one function.
  const { contents } = debian
  const judged = join(workplace.directory, "judged.deb")
  copyFileSync("/bin/true", join(contents, "usr/lib/quorumbeat/quorumbeat-node"))
  const others = "find usr/share/man/man1 -type f ! -name quorumbeat.1.gz -delete"
  const script = `${others}; find etc usr -type f -exec md5sum {} + >DEBIAN/md5sums`
  execFileSync("sh", ["-ec", script], { cwd: contents })
  execFileSync("dpkg-deb", ["--root-owner-group", "-Zgzip", "-z1", "--build", contents, judged])
  const found = execFileSync(
    "lintian",
    ["--allow-root", "--fail-on", "none", "--tag-display-limit", "0", judged],
    {
      encoding: "utf8",
      env: { ...process.env, LC_ALL: "C.UTF-8" },
    },
  )
  expect(found.split("\n").filter((line) => line.startsWith("E:"))).toEqual([])
})
