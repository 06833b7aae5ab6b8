// `npm run repository`, and the commands that it prints, with Debian's builds of apt, dnf and zypper in a container.
// They fetch over HTTP on loopback. The packages have /bin/true in place of Node.

import { spawn, spawnSync } from "node:child_process"
import { once } from "node:events"
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs"
import { readFile } from "node:fs/promises"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { join, resolve } from "node:path"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { buildDebianPackage } from "../../../node-agent/packaging/debian.ts"
import { agentPackage } from "../../../node-agent/packaging/packages.ts"
import { buildRpm } from "../../../node-agent/packaging/rpm.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { makeDebian } from "../../vm/debian-image.ts"
import { baseSystemRpm, packageOptions, smallRuntimes } from "../../vm/package-options.ts"

const limit = 600_000
const workplace = await createWorkplace("repository")
const at = (...names: readonly string[]): string => join(workplace.directory, ...names)
const served = at("served")
const server = createServer((request, response) => {
  readFile(join(served, new URL(request.url ?? "", url).pathname)).then(
    (content) => response.writeHead(200, { "content-length": content.length }).end(content),
    () => response.writeHead(404).end(),
  )
})
await once(server.listen(0, "127.0.0.1"), "listening")
const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
const env = { ...process.env, GNUPGHOME: at("gnupg") }
let root: string
let first: Outcome

interface Outcome {
  readonly status: number | null
  readonly output: string
}

function repository(words: readonly string[], more: Readonly<Record<string, string>> = {}): Outcome {
  const main = resolve(import.meta.dirname, "../../../node-agent/packaging/repository/main.ts")
  const { status, stdout, stderr } = spawnSync(process.execPath, [main, ...words], {
    env: { ...env, ...more },
  })
  return { status, output: `${stdout}${stderr}` }
}

const adding = (packages: string, to = served) => [to, "--url", `${url}/`, "--packages", at(packages)]

/** Runs shell commands in the container, and answers the package managers' questions with yes. */
async function onNode(commands: string): Promise<Outcome> {
  const answers = `apt() { command apt -y "$@"; }; dnf() { command dnf -y "$@"; }
    zypper() { command zypper --non-interactive --gpg-auto-import-keys "$@"; }`
  const words = ["--register=no", "--keep-unit", "--quiet", "--pipe", "-D", root]
  const child = spawn("systemd-nspawn", [...words, "/bin/sh", "-ec", `${answers}\n${commands}`])
  child.stdin.end()
  let output = ""
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (output += chunk))
  const [status] = await once(child, "close")
  return { status, output }
}

function expectOutcome({ status, output }: Outcome, succeeds: boolean, text: RegExp): void {
  expect(output).toMatch(text)
  expect(status === 0, output).toBe(succeeds)
}

/** Changes a served file until the test ends. */
function alter(path: string, change: (content: Buffer) => Buffer | string): void {
  const original = readFileSync(join(served, path))
  writeFileSync(join(served, path), change(Buffer.from(original)))
  onTestFinished(() => writeFileSync(join(served, path), original))
}

beforeAll(async () => {
  root = (await makeDebian(workplace, "none", ["apt", "tar", "curl", "dnf", "zypper", "findutils", "mawk"]))
    .root
  mkdirSync(env.GNUPGHOME, { mode: 0o700 })
  for (const version of ["0.0.1", "0.0.2"]) {
    mkdirSync(at(version))
    for (const build of [buildDebianPackage, buildRpm])
      await build({
        ...packageOptions(workplace, agentPackage, version),
        ...smallRuntimes(workplace),
        outdir: at(version),
      })
  }
  copyFileSync(baseSystemRpm(workplace), join(root, "packages/base.rpm"))
  // Debian's rpm keeps its database in the home directory by default.
  const setUp = `mkdir -p /etc/yum.repos.d /etc/rpm /usr/share/keyrings; ln -sf mawk /usr/bin/awk
    echo '%_dbpath /var/lib/rpm' >/etc/rpm/macros; rpm -iv /packages/base.rpm`
  expectOutcome(await onNode(setUp), true, /base/)
  first = repository(adding("0.0.1"))
  expectOutcome(first, true, /^Created a key .*\nAdded quorumbeat_0.0.1/)
  expectOutcome(repository(adding("0.0.2")), true, /^Added quorumbeat_0.0.2/)
}, limit)

afterAll(() => {
  server.close()
  spawnSync("gpgconf", ["--kill", "gpg-agent"], { env })
  return removeWorkplace(workplace)
})

const packageFile = (format: string): string =>
  join(format, readdirSync(at("0.0.2")).find((name) => name.endsWith(format)) ?? "")

const managers = [
  {
    ...{ name: "apt", title: "Debian", format: "deb", index: "deb/InRelease" },
    version: "dpkg-query -W quorumbeat",
    earlier: "apt install --allow-downgrades quorumbeat=0.0.1",
    reset: "dpkg -P quorumbeat; apt clean; rm -rf /var/lib/apt/lists/*",
    install: "apt update; apt install quorumbeat",
    badPackage: /Hash Sum mismatch/,
    badIndex: /BADSIG/,
  },
  {
    ...{ name: "dnf", title: "RHEL", format: "rpm", index: "rpm/repodata/repomd.xml" },
    version: "rpm -q quorumbeat",
    earlier: "dnf downgrade quorumbeat-0.0.1",
    reset: "rpm -e quorumbeat || true; dnf clean all",
    install: "dnf install quorumbeat",
    badPackage: /checksum doesn't match/,
    badIndex: /Bad GPG signature/,
  },
  {
    ...{ name: "zypper", title: "SUSE", format: "rpm", index: "rpm/repodata/repomd.xml" },
    version: "rpm -q quorumbeat",
    earlier: "zypper install --oldpackage quorumbeat=0.0.1",
    reset: "rpm -e quorumbeat || true; zypper clean --all",
    install: "zypper install quorumbeat",
    badPackage: /Digest verification failed/,
    badIndex: /Signature verification failed/,
  },
]

describe.each(managers)("$name", { timeout: limit }, (manager) => {
  const version = `echo has $(${manager.version})`
  const attempt = () => onNode(`${manager.reset}\n${manager.install}`)

  it("installs the latest version with the printed commands, and can go back to the earlier", async () => {
    const lines = new RegExp(`^${manager.title}.*:\n((?:  .*\n)+)`, "m").exec(first.output)?.[1] ?? "false"
    expect(readFileSync(join(served, "README.txt"), "utf8")).toContain(lines)
    expectOutcome(await onNode(`${lines}${version}`), true, /^has quorumbeat.0\.0\.2/m)
    expectOutcome(await onNode(`${manager.earlier}; ${version}`), true, /^has quorumbeat.0\.0\.1/m)
  })

  it("refuses a changed package", async () => {
    alter(packageFile(manager.format), (content) => content.fill("changed", 500_000, 500_007))
    expectOutcome(await attempt(), false, manager.badPackage)
    expect(existsSync(join(root, "usr/lib/quorumbeat/quorumbeat.js"))).toBe(false)
  })

  it("refuses a changed index", async () => {
    alter(manager.index, (content) => String(content).replace(/Label: |<revision>/, "$&1"))
    expectOutcome(await attempt(), false, manager.badIndex)
  })
})

it("dnf refuses a package without a signature, even if the signed index lists it", {
  timeout: limit,
}, async () => {
  const path = packageFile("rpm")
  alter(path, () => readFileSync(at("0.0.2", path.slice("rpm/".length))))
  expectOutcome(repository(adding("0.0.2")), true, /^Serve /)
  expectOutcome(await onNode("dnf clean all; dnf install quorumbeat"), false, /is not signed/)
})

it("signs with the key that the user names, and never changes a repository's key", () => {
  const name = "Operator <operator@quorumbeat.example>"
  spawnSync("gpg", ["--batch", "--passphrase", "", "--quick-generate-key", name, "rsa2048", "sign"], { env })
  const key = ["--key", "operator@quorumbeat.example"]
  expectOutcome(repository([...adding("0.0.1", at("named")), ...key]), true, /^Added /)
  expectOutcome(repository(adding("0.0.2", at("named"))), true, /^Added /)
  expect(String(spawnSync("gpg", ["--verify", at("named/deb/InRelease")], { env }).stderr)).toContain(name)
  expectOutcome(repository([...adding("0.0.2"), ...key]), false, /the nodes trust the key [0-9A-F]{40}/)
  expectOutcome(
    repository([...adding("0.0.2", at("other")), "--key", "nobody"]),
    false,
    /no secret key nobody/,
  )
})

it("refuses another build of a published version, and names other mistakes", async () => {
  mkdirSync(at("rebuilt"))
  const options = { ...packageOptions(workplace, agentPackage, "0.0.1"), ...smallRuntimes(workplace) }
  await buildRpm({ ...options, outdir: at("rebuilt"), commit: { ...options.commit, time: 1_700_000_001 } })
  expectOutcome(repository(adding("rebuilt")), false, /is another build of this version/)
  expectOutcome(repository(adding("nothing")), false, /has no packages: run npm run package/)
  expectOutcome(repository(adding("0.0.1"), { PATH: "/nowhere" }), false, /apt install gnupg apt-utils/)
  expectOutcome(repository([served, "--url", "http://host/a b"]), false, /--url must be .*\nusage/)
})
