// The probe of the Hetzner recipe, on real agents (SPEC PT8).
import { expect, it } from "vitest"
import { timeout } from "../lab.ts"
import { useFloatingIp } from "./floating-ip.ts"

const { api, lab, healthy, configure } = useFloatingIp("pointer-probe", true)

it("[PT8] a token that may no longer write is reported for the standby, before any takeover", async () => {
  const first = lab.owner()
  const owner = lab.ownerAgent()
  await configure(true)
  await expect.poll(() => api.holder, { timeout }).toBe(owner.name)
  await healthy()
  api.mode = "read-only"
  await expect
    .poll(async () => (await owner.complaints()).join(), { timeout: 2 * timeout })
    .toContain(`to ${lab.neighbour(owner).name}, which cannot set pointer hetzner: probe: exit status 1`)
  api.mode = "up"
  await healthy()
  await lab.undisturbed(first, 0)
}, 180_000)
