// The README's way from built packages to nginx with failover, word for word: in containers with systemd and
// Debian's nginx, behind firewalls that open only the ports that it names. Cloudflare is a mock.

import { afterAll, beforeAll, expect, it } from "vitest"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { Containers, nginx } from "../../support/containers/containers.ts"
import {
  closeFirewall,
  namedPorts,
  nameThePages,
  ReadmeWalk,
  servedBy,
  stepsOf,
} from "../../support/pages/readme-walk.ts"

const timeout = 300_000
const workplace = await createWorkplace("readme")
const containers = new Containers(workplace, { names: ["a1", "a2"], configured: nginx })
const [a1, a2] = [containers.of("a1"), containers.of("a2")]

beforeAll(async () => {
  await containers.start()
  await containers.startCloudflare()
  nameThePages(containers.all)
  for (const node of containers.all) {
    await node.must("systemctl is-enabled nginx; systemctl is-active nginx")
    await closeFirewall(node, [])
    expect(await containers.fetch(`http://${node.address}`)).toBeUndefined()
    await closeFirewall(node, namedPorts())
  }
}, timeout)

afterAll(async () => {
  await containers.end()
  removeWorkplace(workplace)
})

it("at most ten commands and two pasted values lead to nginx at the virtual IP", { timeout }, async () => {
  const steps = stepsOf("## nginx with failover")
  const walk = new ReadmeWalk(containers)
  await walk.follow(steps)
  expect(steps.length).toBeLessThanOrEqual(10)
  expect(walk.pasted).toEqual(["API-TOKEN", "TOKEN"])
  await servedBy(containers, "a1")
  expect((await a2.run("systemctl is-active nginx")).output).toBe("inactive\n")
})

it("the cluster needs neither the witness's key nor the operator credential, and has raised no alert", async () => {
  const credential = await a1.must("cat .config/quorumbeat/cloudflare/*/*/operator.credential")
  await a1.must("rm -r .config/quorumbeat")
  for (const node of containers.all) {
    expect(await node.must("cat /etc/quorumbeat/*")).not.toContain(credential.trim())
    expect(await node.must("quorumbeat alerts list")).toBe("no incidents\n")
  }
})

it("the other node answers after the power of the active one is cut", async () => {
  await a1.cutPower()
  await servedBy(containers, "a2")
})

it("the node rejoins when it boots, and does not start nginx", { timeout }, async () => {
  await a1.turnOn()
  await a1.until("quorumbeat status")
  expect(await a1.must("systemctl show --value -p ActiveEnterTimestampMonotonic nginx")).toBe("0\n")
  await servedBy(containers, "a2")
})
