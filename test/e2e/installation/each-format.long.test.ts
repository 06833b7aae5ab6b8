// Each way to install Quorumbeat, followed by the README's steps and a power cut. The containers have neither the
// checkout nor a Node of their own. npm installs the last commit, with all its real dependencies.
// `PACKAGES=dist/packages` tests the files of `npm run package` instead of uncompressed ones.

import { copyFileSync, mkdirSync } from "node:fs"
import { join, resolve } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { buildArchive } from "../../../node-agent/packaging/archive.ts"
import { buildDebianPackage } from "../../../node-agent/packaging/debian.ts"
import { agentPackage } from "../../../node-agent/packaging/packages.ts"
import { buildRpm } from "../../../node-agent/packaging/rpm.ts"
import packageJson from "../../../package.json" with { type: "json" }
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { Containers, nginx } from "../../support/containers/containers.ts"
import { nameThePages, ReadmeWalk, servedBy, stepsOf } from "../../support/pages/readme-walk.ts"
import { offlineShell } from "../../support/runner/npm-cache.ts"
import { baseSystemRpm, packageOptions } from "../../vm/package-options.ts"

const timeout = 1_200_000
const { version } = packageJson
const root = resolve(import.meta.dirname, "../../..")
const [debianMachine, rpmMachine] = process.arch === "arm64" ? ["arm64", "aarch64"] : ["amd64", "x86_64"]

/** Puts the files into the workplace, which is /mnt in the containers, and returns the commands for a node. */
type Format = (workplace: Workplace) => Promise<string>

const formats: Readonly<Record<string, Format>> = {
  async deb(workplace) {
    return `apt install ${await built(workplace, buildDebianPackage, `quorumbeat_${version}_${debianMachine}.deb`)}`
  },
  async rpm(workplace) {
    baseSystemRpm(workplace)
    return `rpm -U /mnt/base.rpm ${await built(workplace, buildRpm, `quorumbeat-${version}-1.${rpmMachine}.rpm`)}`
  },
  async archive(workplace) {
    const file = await built(workplace, buildArchive, `quorumbeat-${version}-linux-${process.arch}.tar.gz`)
    return `mkdir -p /usr/local; tar -C /usr/local -xzf ${file}; systemctl enable quorumbeat`
  },
  "npm file": (workplace) => withNpm(workplace, `"./$(npm pack --silent git+file://${root})"`),
  "git URL": (workplace) => withNpm(workplace, `git+file://${root}`),
}

async function built(workplace: Workplace, build: typeof buildRpm, name: string): Promise<string> {
  const { PACKAGES: folder } = process.env
  if (folder === undefined) await build(packageOptions(workplace, agentPackage, version))
  else copyFileSync(resolve(root, folder, name), join(workplace.directory, name))
  return `/mnt/${name}`
}

/** The npm package has no units, so the nodes get those of the repository. */
async function withNpm({ directory }: Workplace, source: string): Promise<string> {
  offlineShell(`npm install -g --prefix ${directory}/npm ${source}`, directory)
  offlineShell(`cp ${root}/node-agent/packaging/*.service .`, directory)
  return `ln -s /mnt/npm/bin/quorumbeat /usr/bin
cp /mnt/quorumbeat.service /mnt/quorumbeat-gate-watcher.service /etc/systemd/system
systemctl enable quorumbeat`
}

it.each(Object.entries(formats))("%s: nginx fails over", { timeout }, async (_, prepare) => {
  const workplace = await createWorkplace("each-format")
  const directory = join(workplace.directory, "files")
  mkdirSync(directory)
  const containers = new Containers(workplace, {
    names: ["a1", "a2"],
    packages: [],
    copied: ["rpm"],
    configured: nginx,
    options: [`--bind-ro=${directory}:/mnt`],
  })
  onTestFinished(async () => {
    await containers.end()
    removeWorkplace(workplace)
  })
  const install = await prepare({ ...workplace, directory })
  await containers.start()
  await containers.startCloudflare()
  nameThePages(containers.all)
  for (const node of containers.all) {
    await node.must(install)
    expect(await node.must("quorumbeat version")).toContain(`quorumbeat ${version} (Node 26.`)
  }
  const steps = stepsOf("## nginx with failover").filter(({ command }) => !command.startsWith("apt "))
  await new ReadmeWalk(containers).follow(steps)
  await servedBy(containers, "a1")
  await containers.of("a1").cutPower()
  await servedBy(containers, "a2")
})
