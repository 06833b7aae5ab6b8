// Real agents whose pointer calls an API that is down for longer than the 30 s of SPEC PT7.
import { expect, it } from "vitest"
import { timeout } from "../lab.ts"
import { token, useFloatingIp } from "./floating-ip.ts"

const { api, lab, run, healthy, configure } = useFloatingIp("pointers-long")

it("[PT7] an outage degrades the status and raises an alert, until the pointer is repaired or removed", async () => {
  const first = lab.owner()
  const [owner, other] = [lab.ownerAgent(), lab.neighbour(lab.ownerAgent())]
  const alerts = async () =>
    (await lab.presentStatusOf(owner)).events
      .map(({ kind }) => kind)
      .filter((kind) => kind.startsWith("pointer-"))
  const text = `${other.name}: service ledger runs on ${owner.name}, but pointer hetzner is not confirmed: start: exit status 1`
  const isDegraded = () => expect.poll(() => other.complaints(), { timeout: 3 * timeout }).toEqual([text])
  api.mode = "down"
  await configure(true)
  await isDegraded()
  const { status, output } = await run(other.name, "status")
  expect(status).toBe(1)
  expect(output).toContain("pointer hetzner is not confirmed")
  expect(output).not.toContain(token)

  owner.signalControl("SIGKILL")
  await lab.undisturbed(first, 5_000)
  expect(await alerts()).toEqual(["pointer-wrong"])
  api.mode = "up"
  await healthy()
  expect(api.holder).toBe(owner.name)
  expect(await alerts()).toEqual(["pointer-wrong", "pointer-right"])

  api.mode = "down"
  await isDegraded()
  await configure(false)
  await healthy()
  expect((await alerts()).slice(2)).toEqual(["pointer-wrong", "pointer-right"])
  await lab.undisturbed(first, 0)
}, 240_000)
