/** The programs of the build machine that packages and repositories need. */
import { existsSync } from "node:fs"
import { delimiter, join } from "node:path"

/** Each program with the Debian package that has it. */
const debianPackages = {
  "apt-ftparchive": "apt-utils",
  createrepo_c: "createrepo-c",
  "dpkg-deb": "dpkg",
  gpg: "gnupg",
  rpm: "rpm",
  rpmbuild: "rpm",
  rpmsign: "rpm",
  tar: "tar",
} as const

export type Tool = keyof typeof debianPackages

export function pathOf(tool: Tool): string | undefined {
  return (process.env.PATH ?? "")
    .split(delimiter)
    .map((folder) => join(folder, tool))
    .find((path) => existsSync(path))
}

/** Names the missing programs and how to install them. Returns undefined if all are there. */
export function missingTools(tools: readonly Tool[]): string | undefined {
  const missing = tools.filter((tool) => pathOf(tool) === undefined)
  if (missing.length === 0) return undefined
  const packages = [...new Set(missing.map((tool) => debianPackages[tool]))].join(" ")
  return `this machine has no ${missing.join(", ")} (on Debian or Ubuntu: apt install ${packages})`
}
