/** The files in /etc/quorumbeat of two slow machines, a1 at 10.0.0.1 and a2 at 10.0.0.2. a1 breaks ties. */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { createNodeKey, createRingKey } from "../../node-agent/host/files/key.ts"
import { made } from "../support/cluster/first-records.ts"

/** In software emulation on a busy machine, a node may not answer for seconds. */
const slowTimings = {
  ...{ heartbeat_ms: 4_000, retransmit_ms: 2_000, gather_wait_ms: 2_500, lease_ms: 15_000 },
  ...{ voice_ttl_ms: 60_000, mandate_ttl_ms: 60_000 },
}

/** Texts by path. `nodeKeys` are further lines for each node. The keys are made in `workplace`. */
export function clusterFiles(
  workplace: string,
  service: string,
  nodeKeys = "",
  otherTimings: Partial<typeof slowTimings> = {},
): Readonly<Record<string, string>> {
  const file = (name: string) => join(workplace, `${name}.key`)
  const publicKeys = ["a1", "a2"].map((name) => made(createNodeKey(file(name))))
  made(createRingKey(file("ring"), 1))
  const nodes = publicKeys.map(
    (publicKey, index) => `
[[node]]
id = ${index + 1}
name = "a${index + 1}"
site = "here"
links = ["10.0.0.${index + 1}"]
public_key = "${publicKey}"
${nodeKeys}
`,
  )
  const timings = Object.entries({ ...slowTimings, ...otherTimings }).map(
    ([name, value]) => `${name} = ${value}\n`,
  )
  const site = '[[site]]\nname = "here"\ntie_breaker = "a1"\n'
  const text = (name: string) => readFileSync(file(name), "utf8")
  return {
    "etc/quorumbeat/cluster.toml": [
      'cluster = "vm"\nversion = 1\nprofile = "relaxed"\n[timings]\n',
      ...[...timings, site, ...nodes, service],
    ].join(""),
    "etc/quorumbeat/ring.key": text("ring"),
    "etc/quorumbeat/a1.key": text("a1"),
    "etc/quorumbeat/a2.key": text("a2"),
  }
}
