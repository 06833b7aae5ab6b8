// The commands of docs/tutorial/two-sites.md, from a running pair to a client that is served again after the loss of that pair's
// site. Only the addresses and the zone are replaced by the lab's.

import { writeFileSync } from "node:fs"
import { expect, it, onTestFinished } from "vitest"
import { Bind } from "../../support/dns/bind.ts"
import { GrowingCluster } from "../../support/pages/growing-cluster.ts"
import type { MachineName } from "../../support/pages/machines.ts"
import { blocksOf } from "../../support/pages/pages.ts"

const cluster = new GrowingCluster("two-sites-page", [
  { name: "north", nodes: ["a1", "a2"] },
  { name: "south", nodes: ["b1", "b2"] },
])
const nodes = ["a1", "a2", "b1", "b2"] as const
const virtualIps = { north: "10.98.1.50", south: "10.98.2.50" }

it("a pair becomes two sites, and a client is served again after the loss of the first", async () => {
  const { machines } = cluster
  await machines.must("a2", `quorumbeat join ${await cluster.init()}`)
  for (const name of ["a1", "a2"] as const) await machines.must(name, "systemctl start quorumbeat")
  await cluster.healthy("a1")
  await machines.must("a1", `quorumbeat service add ip ${virtualIps.north}/24 web`)
  const first = await cluster.activation("a1", "web")

  const own = machines.of("own")
  const bind = await new Bind({
    folder: own.folder("bind"),
    address: own.address,
    prefix: own.onNetwork,
  }).start()
  onTestFinished(() => bind.stop())
  for (const name of nodes)
    await machines.must(name, `install -D -m 400 ${bind.keyFile} /etc/quorumbeat/web.key`)
  const blocks = blocksOf("docs/tutorial/two-sites.md").map((block) => ({
    ...block,
    text: block.text
      .replaceAll("10.2.0.50", virtualIps.south)
      .replaceAll("192.0.2.53", bind.address)
      .replaceAll("example.com", "lab"),
  }))
  const resource = blocks.find(({ text }) => text.includes('kind = "dns"'))?.text.split("\n\n")[1]
  const editor = own.folder("editor")
  const raise = `sed -i "s/^version = .*/version = $(($(sed -n 's/^version = //p' "$1") + 1))/" "$1"`
  writeFileSync(editor, `#!/bin/sh -e\n${raise}\ncat >>"$1" <<'END'\n\n${resource}END\n`, { mode: 0o755 })
  const lookUp = blocks.find(({ text }) => text.startsWith("dig "))?.text.trim()
  const servedAt = (site: keyof typeof virtualIps) =>
    cluster.until(
      "own",
      `address=$(${lookUp}); [ "$address" = ${virtualIps[site]} ]; ping -c 1 -W 1 $address`,
    )

  let token = ""
  const joined: MachineName[] = ["a1", "a2"]
  for (const { text, machines: places } of blocks.filter((block) => block.machines.length > 0)) {
    const name = places[0] as MachineName
    if (text.includes("ticket extend")) expect(await cluster.activation("a1", "web")).toBe(first)
    if (text.startsWith("quorumbeat invite")) token = await cluster.invite(name, text)
    else await machines.must(name, `EDITOR=${editor}\n${text.replace("TOKEN", token)}`)
    if (text.includes("TOKEN")) joined.push(name)
    if (/config apply|move main north/.test(text)) await servedAt("north")
    if (text.includes("move main south")) await servedAt("south")
    await cluster.healthy(...joined)
  }
  expect(joined).toEqual(nodes)
  await cluster.until("a1", "quorumbeat status | grep 'next failure   survived'")
  await cluster.until("b1", "quorumbeat status | grep 'standby site.*ready'")
  expect(await cluster.file("b2")).not.toContain("votes")

  await servedAt("north")
  await Promise.all([machines.cutPower("a1"), machines.cutPower("a2")])
  await servedAt("south")
}, 400_000)
