/**
 * Configurations that version 0.1.0 accepted. During an upgrade, nodes of both versions share one file. So the
 * checksum, the majorities and the stretched times of a file must stay the same.
 */
import { execFileSync } from "node:child_process"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import { loadConfigFile } from "../../../node-agent/host/files/toml-file.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { siteLayout, ticketMajority } from "../../../protocol/configuration/votes.ts"
import { stretched, ticketName } from "../../../protocol/units.ts"
import { accepted } from "../../support/config-builder.ts"
import { temporaryDirectory } from "../control/fixtures.ts"
import { checksumAdvice, released } from "./released.ts"

const folder = join(released, "configurations")

/** Of the clusters in `samples.tar.gz`. */
const samples = {
  "two-nodes/cluster.toml": "151badfbed1375209104f00828ae71c9ec58fd9285d0039adde5b9184b5688d1",
  "live-change/cluster.toml": "d91abb7435f7edf27c6e03e15a3525b368619a52b4986ef5de3165cee3c5dbce",
  "live-change/cluster-version-1.toml": "2d1e04f66b7393f00cd644e1dcf6aeeccf9ac166390f743459fcb1ba32d0d6cb",
  "two-sites/cluster.toml": "4a965afcd8e2c28ad77b67a02499609423c4abda4af49d7988ed8709b3b31057",
}

describe("a configuration of version 0.1.0", () => {
  it("[C10] of a cluster that has run has the same checksum", () => {
    const directory = temporaryDirectory()
    execFileSync("tar", ["xzf", join(released, "samples.tar.gz"), "-C", directory, ...Object.keys(samples)])
    for (const [file, checksum] of Object.entries(samples))
      expect(accepted(loadConfigFile(join(directory, file))).checksum, `${file}: ${checksumAdvice}`).toBe(
        checksum,
      )
  })

  it.each(["every-key", "every-key-no-witness", "thirty-nodes"])(
    "[C10] [V6] [V10] has the same checksum, majorities and stretched times: %s",
    (name) => {
      const config = accepted(loadConfigFile(join(folder, `${name}.toml`)))
      const printed = readFileSync(join(folder, `${name}.expected.txt`), "utf8")
      expect(printed).toContain(`\nchecksum ${config.checksum}\n`)
      const sites = [...printed.matchAll(/V6 +(\S+) .* witness (\d+) = \d+, majority (\d+)/g)]
      expect(sites.map(([, ...votes]) => votes)).toEqual(
        config.sites.map(({ name: site }) => {
          const { weight, majority } = siteLayout(config, site)
          return [site, `${weight}`, `${majority}`]
        }),
      )
      for (const [, ticket = "", majority] of printed.matchAll(/V10 +ticket (\S+): (\d+) of/g))
        expect(ticketMajority(config, ticketName(ticket)), ticket).toBe(Number(majority))
      expect(printed).toContain(`lease' = ${leaseFigures(config)}`)
    },
  )
})

function leaseFigures({ timings: { lease, rho } }: ClusterConfig): string {
  return `${lease} * (1 + ${rho}) / (1 - ${rho}) = ${Number(stretched(lease, rho).toFixed(3))} ms`
}
