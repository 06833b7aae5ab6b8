// The witness remembers removed nodes in records that 0.4.0 also reads.

import { generateKeyPairSync } from "node:crypto"
import { globSync, readFileSync, statSync } from "node:fs"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { useRelease } from "./release.ts"
import { withSample } from "./sample.ts"

const release = useRelease("0.4.0")
const path = "/v1/clusters/shrinking"
const nodes = [1, 2, 3, 4].map((node) => ({
  node,
  name: `n${node}`,
  site: "main",
  public_key: generateKeyPairSync("ed25519").publicKey.export({ format: "jwk" }).x,
}))
const configuration = (version: number) => ({
  version,
  checksum: `c0ffee${version}`,
  sites: ["main"],
  nodes: nodes.slice(version - 1),
})

it("[W33] a witness that has recorded a removal goes back to 0.4.0, and is upgraded again", async () => {
  const workplace = await createWorkplace("removed-nodes")
  onTestFinished(() => removeWorkplace(workplace))
  await withSample("pair-0.2.0", workplace.program, async (sample) => {
    const storedVersion = async () => JSON.parse((await sample.get(path)).body).configuration?.version
    await sample.startWitness()
    expect(await sample.put(path, configuration(1))).toMatchObject({ status: 201 })
    expect(await sample.put(path, configuration(2))).toMatchObject({ status: 200 })
    const stored = globSync(join(sample.directory, "witness/**")).filter((file) => statSync(file).isFile())
    expect(stored.some((file) => readFileSync(file).includes('"removed_nodes":[{'))).toBe(true)

    for (const [program, version] of [
      [release, 3],
      [workplace.program, 4],
    ] as const) {
      await sample.killAll()
      sample.program = program
      await sample.startWitness()
      expect(await storedVersion()).toBe(version - 1)
      expect((await sample.get("/v1/clusters")).body).toContain('"shrinking"')
      expect(await sample.put(path, configuration(version))).toMatchObject({ status: 200 })
      expect(await storedVersion()).toBe(version)
    }
  })
}, 120_000)
