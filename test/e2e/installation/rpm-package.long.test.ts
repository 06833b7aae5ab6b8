// The RPMs, with Debian's rpm and rpmlint: in an empty root, and in a container with systemd. No RHEL or SUSE takes part.

import { execFileSync, spawnSync } from "node:child_process"
import { existsSync, linkSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs"
import { join, resolve } from "node:path"
import { afterAll, beforeAll, expect, it } from "vitest"
import { agentPackage, witnessPackage } from "../../../node-agent/packaging/packages.ts"
import { buildRpm } from "../../../node-agent/packaging/rpm.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { makeDebian } from "../../vm/debian-image.ts"
import { baseSystemRpm, packageOptions, smallRuntimes } from "../../vm/package-options.ts"
import { missingSteps, packageSteps } from "../../vm/verdict.ts"

const limit = 600_000
const workplace = await createWorkplace("rpm-package")
const packaging = resolve(import.meta.dirname, "../../../node-agent/packaging")
let debian: string
const file = (name: string): string => join(debian, "packages", `${name}.rpm`)
const rpm = (...words: readonly string[]): string =>
  execFileSync("rpm", words, { encoding: "utf8", stdio: "pipe" })

beforeAll(async () => {
  debian = (await makeDebian(workplace, "none", ["rpm", "openssl", "iproute2"])).root
  renameSync(baseSystemRpm(workplace), file("base"))
  for (const [name, version] of Object.entries({ old: "0.0.1", new: "0.0.2" })) {
    renameSync(await buildRpm(packageOptions(workplace, agentPackage, version)), file(name))
    renameSync(await buildRpm(packageOptions(workplace, witnessPackage, version)), file(`witness-${name}`))
  }
}, limit)

afterAll(() => removeWorkplace(workplace))

it(
  "in an empty root, an upgrade keeps edited options, and a removal leaves only the operator's files",
  () => {
    const root = join(workplace.directory, "empty")
    // The root has no shell for the scriptlets.
    const inRoot = (...words: readonly string[]) =>
      rpm("--root", root, "--dbpath", "/db", "--noscripts", ...words)
    expect(() => inRoot("-U", file("old"))).toThrow(/libc\.so\.6\(GLIBC_2\.28\)\(64bit\) is needed/)
    inRoot("-U", file("base"), file("old"), file("witness-old"))
    expect(inRoot("--verify", "quorumbeat", "quorumbeat-witness")).toBe("")
    expect(existsSync(join(root, "usr/share/doc/quorumbeat/docs/reference/configuration.md"))).toBe(true)
    writeFileSync(join(root, "etc/default/quorumbeat"), "edited\n")
    writeFileSync(join(root, "etc/quorumbeat/node.key"), "key\n")
    expect(() => inRoot("-U", file("new"))).toThrow(/quorumbeat = 0.0.1 is needed/)
    inRoot("-U", file("new"), file("witness-new"))
    expect(readFileSync(join(root, "etc/default/quorumbeat"), "utf8")).toBe("edited\n")
    inRoot("-e", "quorumbeat", "quorumbeat-witness")
    const left = readdirSync(root, { recursive: true, encoding: "utf8" }).filter((path) =>
      /quorumbeat/.test(path),
    )
    expect(left.sort()).toEqual([
      "etc/default/quorumbeat.rpmsave",
      "etc/quorumbeat",
      "etc/quorumbeat/node.key",
    ])
  },
  limit,
)

it("the options are the only configuration files, and are never replaced", () => {
  const format = "[%{FILEFLAGS:fflags} %{FILENAMES}\n]"
  const lines = rpm("-qp", "--queryformat", format, file("old"), file("witness-old")).split("\n")
  expect(lines.filter((line) => line.startsWith("c"))).toEqual([
    "cn /etc/default/quorumbeat",
    "cn /etc/default/quorumbeat-witness",
  ])
})

it.each([
  ["amd64", "x86_64"],
  ["arm64", "aarch64"],
] as const)("the package for %s has the architecture %s", async (architecture, machine) => {
  const options = { ...packageOptions(workplace, witnessPackage, "1.0.0-rc.1"), ...smallRuntimes(workplace) }
  const built = await buildRpm({ ...options, architecture })
  expect(built).toBe(join(workplace.directory, `quorumbeat-witness-1.0.0~rc.1-1.${machine}.rpm`))
  expect(rpm("-qp", "--queryformat", "%{ARCH} %{OS}", built)).toBe(`${machine} linux`)
})

it("rpmlint finds nothing but what rpmlint.toml explains", { timeout: limit }, () => {
  const files = ["old", "witness-old"].map((name) => {
    const path = join(workplace.directory, `${rpm("-qp", file(name)).trim()}.rpm`)
    linkSync(file(name), path)
    return path
  })
  const words = ["--config", join(packaging, "rpm/rpmlint.toml"), ...files]
  const { stdout } = spawnSync("rpmlint", words, { encoding: "utf8" })
  expect(stdout).toContain("2 packages and 0 specfiles checked; 0 errors, 0 warnings")
})

it("without rpmbuild, `npm run package -- rpm` says what to install", () => {
  const options = { encoding: "utf8", env: { PATH: "/nowhere" } } as const
  const { status, stderr } = spawnSync(process.execPath, [join(packaging, "main.ts"), "rpm"], options)
  expect({ status, stderr }).toEqual({
    status: 1,
    stderr: expect.stringMatching(/no rpmbuild .*apt install rpm/),
  })
})

function expectSteps(scenario: string, steps: readonly string[]): void {
  const root = join(workplace.directory, scenario)
  execFileSync("cp", ["-a", debian, root])
  writeFileSync(
    join(root, "packages/guest-package.sh"),
    readFileSync(join(import.meta.dirname, "../../vm", scenario)),
  )
  const words = ["--register=no", "--keep-unit", "--private-network", "--boot", "-D", root]
  const { error } = spawnSync("systemd-nspawn", words, { timeout: limit / 2, killSignal: "SIGKILL" })
  const lines = readFileSync(join(root, "var/log/scenario"), "utf8").split("\n")
  expect({ error, missing: missingSteps(lines, steps) }, lines.join("\n")).toEqual({ missing: [] })
}

it("with systemd, the agent's RPM passes the steps of its Debian package", { timeout: limit }, () => {
  expectSteps("guest-package.sh", packageSteps)
})

it("with systemd, the witness starts, keeps its key, and stays off if it is disabled", {
  timeout: limit,
}, () => {
  expectSteps("guest-witness-rpm.sh", [
    "installed 0 enabled active as quorumbeat-witness: The witness is serving .* Next: quorumbeat witness invite",
    "upgraded enabled active",
    "removed inactive",
    "reinstalled enabled active: serving https://192.0.2.7:8787",
    "downgraded disabled inactive",
  ])
})
