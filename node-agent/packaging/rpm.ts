/**
 * Builds an RPM for RHEL, SUSE and their relatives from the installed files. `rpm/NAME.spec` has the
 * dependencies and scriptlets, which behave like the scripts in `debian/`. They use no macros of a
 * distribution, because one package serves all of them and is usually built on Debian.
 */
import { execFileSync } from "node:child_process"
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync } from "node:fs"
import { join, relative } from "node:path"
import { upperFirst } from "../../protocol/wording.ts"
import { write } from "./installation.ts"
import { type CompressedOptions, installOptionsFile } from "./packages.ts"

const machines = { amd64: "x86_64", arm64: "aarch64" } as const

/** Not zstd, which the first releases of RHEL 8 and SLES 15 cannot read. */
const payloads = { xz: "w2T0.xzdio", gzip: "w1.gzdio", none: "w0.gzdio" } as const

/** Returns the path of the package. */
export async function buildRpm(options: CompressedOptions): Promise<string> {
  const { workplace, outdir, architecture, commit, compression } = options
  const { name, install } = options.package
  const root = join(workplace, "root")
  await install({ ...options, root, prefix: "/usr" })
  installOptionsFile(name, root)
  if (name === "quorumbeat") mkdirSync(join(root, "etc/quorumbeat"))
  const zsh = join(root, "usr/share/zsh")
  if (existsSync(zsh)) renameSync(join(zsh, "vendor-completions"), join(zsh, "site-functions"))
  const spec = join(workplace, `${name}.spec`)
  write(spec, specOf(options, root))
  const macros = {
    _topdir: workplace,
    _rpmdir: workplace,
    _rpmfilename: "built.rpm",
    _binary_payload: payloads[compression],
    _binary_filedigest_algorithm: "8",
    // Node and workerd stay as their makers publish them: not stripped, and without a debug package.
    __os_install_post: "%{nil}",
    debug_package: "%{nil}",
    _build_id_links: "none",
    _buildhost: "reproducible",
    use_source_date_epoch_as_buildtime: "1",
    clamp_mtime_to_source_date_epoch: "1",
  }
  const defines = Object.entries(macros).flatMap(([macro, value]) => ["--define", `${macro} ${value}`])
  execFileSync("rpmbuild", ["-bb", "--quiet", `--target=${machines[architecture]}-linux`, ...defines, spec], {
    env: { ...process.env, SOURCE_DATE_EPOCH: String(commit.time), STAGED: root },
    stdio: "pipe",
  })
  const path = join(outdir, `${name}-${rpmVersion(options.version)}-1.${machines[architecture]}.rpm`)
  copyFileSync(join(workplace, "built.rpm"), path)
  return path
}

/** A tilde sorts a prerelease before its release. */
function rpmVersion(version: string): string {
  return version.replaceAll("-", "~")
}

function specOf(options: CompressedOptions, root: string): string {
  const { name, summary, description } = options.package
  const version = rpmVersion(options.version)
  const author = options.commit.author.replaceAll("%", "%%")
  const [weekday, day, month, year] = new Date(options.commit.time * 1000).toUTCString().split(/,? /)
  const textOf = (file: string): string => readFileSync(join(import.meta.dirname, "rpm", file), "utf8")
  const [relations, ...scriptlets] = textOf(`${name}.spec`).split(/^(?=%p)/m)
  return `Name: ${name}
Version: ${version}
Release: 1
Summary: ${upperFirst(summary)}
License: Apache-2.0
Group: Productivity/Clustering/HA
Packager: ${author}
AutoReqProv: no
${relations}
%description
${description}

%install
mkdir -p "%{buildroot}"
cp -al "$STAGED/." "%{buildroot}"

${scriptlets.join("")}
${textOf("common.spec")}
%files
%defattr(-,root,root,-)
${fileLines(name, root).join("\n")}

%changelog
* ${weekday} ${month} ${day} ${year} ${author} - ${version}-1
- See /usr/share/doc/quorumbeat/CHANGELOG.md.
`
}

/** The package owns the directories that have its name, and those below them. */
function fileLines(name: string, root: string): readonly string[] {
  return readdirSync(root, { recursive: true, withFileTypes: true })
    .flatMap((entry) => {
      const path = `/${relative(root, join(entry.parentPath, entry.name))}`
      if (entry.isDirectory()) return path.split("/").includes(name) ? `%dir "${path}"` : []
      if (path.startsWith("/etc/")) return `%config(noreplace) "${path}"`
      return /^(copyright|LICENSE)$/.test(entry.name) ? `%license "${path}"` : `"${path}"`
    })
    .sort()
}
