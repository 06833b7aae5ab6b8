/** The packages, independent of their format. */
import { readFileSync } from "node:fs"
import { join, resolve } from "node:path"
import type { Commit } from "./commit.ts"
import { type Installation, install, installWitness, write } from "./installation.ts"

export interface Package {
  readonly name: "quorumbeat" | "quorumbeat-witness"
  readonly summary: string
  /** Paragraphs, with lines of at most 79 characters. */
  readonly description: string
  readonly install: (installation: Installation) => Promise<void>
}

export interface PackageOptions extends Omit<Installation, "root" | "prefix"> {
  readonly package: Package
  /** An empty staging directory. */
  readonly workplace: string
  readonly outdir: string
  readonly commit: Commit
}

export interface CompressedOptions extends PackageOptions {
  /** `gzip` and `none` are faster. */
  readonly compression: "xz" | "gzip" | "none"
}

export const packagesDirectory = resolve(import.meta.dirname, "../../dist/packages")

/** The service's options. The path is the same on all distributions, because messages name it. */
export function installOptionsFile(name: Package["name"], root: string): void {
  write(join(root, "etc/default", name), readFileSync(join(import.meta.dirname, `${name}.default`)))
}

const product = `Quorumbeat keeps a service running on exactly one of a few machines. When a
machine dies, the service starts on another one. When the link between two
sites is cut, exactly one site continues.`

export const agentPackage: Package = {
  name: "quorumbeat",
  summary: "high-availability cluster agent",
  description: `${product}

This package contains the agent that runs on every cluster node, with its own
Node.js runtime. The witness is installed separately.`,
  install,
}

/** Needs the same version of `agentPackage`, which has the program. */
export const witnessPackage: Package = {
  name: "quorumbeat-witness",
  summary: "witness for Quorumbeat and Corosync clusters",
  description: `${product}

This package runs the witness, which has the deciding vote and sends alerts,
on a machine outside the cluster. It contains the workerd runtime.`,
  install: installWitness,
}
