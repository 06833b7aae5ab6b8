/**
 * A released program and the current one in one cluster of real processes. Nodes and witness are upgraded and
 * downgraded one by one, while the service keeps running. For a while each site has another version.
 */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import { createNodeKey } from "../../../node-agent/host/files/key.ts"
import { commandLine, run } from "../../support/cluster/child.ts"
import { now, pace, waitFor } from "../../support/cluster/waiting.ts"
import { quickSites, timeout, ttl, ttlWaited, twoByTwo, useLab } from "../lab.ts"
import { type Release, useRelease } from "./release.ts"

/** `unknownToRelease` edits the file in a way that the release refuses. */
export function describeRollingUpgrade(version: Release, unknownToRelease = (toml: string) => toml): void {
  const release = useRelease(version)
  const lab = useLab({
    name: `upgrade-${version.replaceAll(".", "-")}`,
    sites: twoByTwo,
    hasWitness: true,
    timings: quickSites,
    program: release,
  })

  describe(`a cluster of version ${version}`, () => {
    it("is upgraded node by node under the witness of that version", async () => {
      await install(lab.program)
    })

    it("[W20] has another version at each site under the current witness, which replaces either site by the other", async () => {
      await installWitness(lab.program)
      const { site } = lab.ownerAgent().node
      const other = lab.otherSite(site)
      await installAt(site, release)
      await cutWan()
      await loseSite(site, other)
      await loseSite(other, site)
      await installAt(site, lab.program)
    })

    it("goes back node by node, after a live change has undone what that version does not know", async () => {
      const original = readFileSync(lab.cluster.layout.configFile, "utf8")
      await apply(unknownToRelease(original), 2)
      await apply(original, 3)
      await install(release)
    })

    it("takes the witness of that version back", async () => {
      await installWitness(release)
      await replaceOwner()
    })
  })

  async function apply(toml: string, version: number): Promise<void> {
    const file = join(lab.cluster.layout.directory, `version-${version}.toml`)
    writeFileSync(file, toml.replace(/^version = 1$/m, `version = ${version}`))
    const at = lab.ownerAgent().node.runtimeDirectory
    const command = [process.execPath, lab.program, "config", "apply", file, "--yes", "--runtime-dir", at]
    await waitFor({ what: "the last change has settled", limit: timeout, interval: 1_000 }, () =>
      run(command).catch((cause) =>
        String(cause).includes("(settling)") ? undefined : Promise.reject(cause),
      ),
    )
    await waitFor({ what: `version ${version} everywhere`, limit: timeout, interval: pace }, async () => {
      const statuses = await Promise.all(lab.cluster.agents.map((agent) => lab.statusOf(agent)))
      return (
        statuses.every(({ configuration }) => configuration.version === version && configuration.agreed) ||
        undefined
      )
    })
    await lab.settled()
  }

  /** Installs `program` on one node of each site at a time. In between, the node that runs the service dies. */
  async function install(program: string): Promise<void> {
    await reinstall(["n1", "s1"], program)
    await replaceOwner()
    await reinstall(["n2", "s2"], program)
  }

  /** Installs `program` at the site, node by node. */
  async function installAt(site: string, program: string): Promise<void> {
    for (const { name } of lab.cluster.agentsOf(site)) await reinstall([name], program)
  }

  async function cutWan(): Promise<void> {
    const before = lab.owner()
    await lab.cluster.network.setWan("cut")
    await lab.undisturbed(before, ttlWaited + 1_000)
    await lab.cluster.network.heal()
    await lab.settled()
  }

  async function loseSite(site: string, other: string): Promise<void> {
    const [lost, successors] = [lab.cluster.agentsOf(site), lab.cluster.agentsOf(other)]
    const before = lab.owner()
    const killed = now()
    await Promise.all(lost.map((agent) => agent.kill()))
    const after = await lab.succession(
      before,
      killed,
      successors.map(({ name }) => name),
    )
    for (const agent of lost) agent.start()
    await lab.settled()
    await lab.undisturbed(after, 1_000)
  }

  async function reinstall(names: readonly string[], program: string): Promise<void> {
    const agents = names.map((name) => lab.agent(name))
    const from = now()
    await Promise.all(agents.map((agent) => agent.stop(timeout)))
    for (const agent of agents) {
      agent.install(program)
      agent.start()
    }
    await lab.settled()
    for (const agent of agents) expect(commandLine(agent.pid)).toContain(program)
    // A node that is stopped hands the service over. The next owner does not wait until a right has expired.
    expect(lab.ledger.longestGap(from, now()), `without the service while ${names} restarted`).toBeLessThan(
      ttl,
    )
  }

  async function replaceOwner(): Promise<void> {
    const before = lab.owner()
    const owner = lab.agent(before.node)
    const killed = now()
    await owner.kill()
    await lab.succession(before, killed)
    owner.start()
    await lab.settled()
  }

  /** The current witness has a second key, which agents of 0.1.0 do not know. */
  async function installWitness(program: string): Promise<void> {
    const { witness, layout } = lab.cluster
    await witness.kill()
    witness.install(program)
    witness.nextKeyFile = program === release ? undefined : join(layout.directory, "next-witness.key")
    if (witness.nextKeyFile !== undefined) createNodeKey(witness.nextKeyFile)
    await witness.start()
    await lab.settled()
  }
}
