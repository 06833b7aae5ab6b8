import { expect, test } from "vitest"
import { kinds } from "../../../../node-agent/resources/kinds.ts"
import { wrongSettings } from "../../../../node-agent/resources/ocf/drbd-settings.ts"
import { hazardRefusals, hazardWarnings } from "../../../../protocol/configuration/checks/hazards.ts"
import { clusterConfig } from "../../control/fixtures.ts"

const fencing = "disk { fencing resource-and-stonith; }"
const found = (common: string, own: string) =>
  wrongSettings(
    `# /etc/drbd.conf\ncommon {\n${common}\n}\n\n# resource data on a1\nresource data {\n${own}\n}`,
  )

test.each([
  "net { after-sb-1pri discard-secondary; }",
  'handlers { fence-peer "/usr/lib/drbd/fence.sh --now"; }',
  "net { allow-two-primaries yes; }",
  "net { allow-two-primaries; }",
  "net { protocol A; }",
])("[DR1] %s is found in the section common, as in the resource", (setting) => {
  expect(found(setting, fencing)).toMatchObject([{ isCommon: true }])
  expect(found("", `${fencing} ${setting}`)).toMatchObject([{ isCommon: false }])
})

test("a resource inherits from the section common, and overrides it", () => {
  expect(found(fencing, "")).toEqual([])
  expect(found("net { protocol A; }", `${fencing} net { protocol C; }`)).toEqual([])
  expect(found(fencing, "disk { fencing dont-care; }")[0]?.text).toContain("resource-and-stonith")
})

test("[GB1] a guest on DRBD may have real fencing, and the gate alone is refused unless it is in use", () => {
  const resource = [
    { kind: "ocf", name: "disk", agent: "ocf:linbit:drbd", parameters: { drbd_resource: "data" } },
    { kind: "ocf", name: "mail", agent: "ocf:heartbeat:VirtualDomain" },
    { kind: "ip", name: "address", address: "10.0.0.50/24" },
  ]
  const withProof = (proof: string) =>
    clusterConfig({ service: [{ name: "vm", replicas: true, nodes: ["a1", "a2"], proof, resource }] })
  expect(hazardRefusals(undefined, withProof("operator"), kinds)).toEqual([])
  expect(hazardRefusals(undefined, withProof("gate"), kinds).join()).toContain("cannot fence the guest mail")
  expect(hazardRefusals(withProof("gate"), withProof("gate"), kinds)).toEqual([])
  expect(hazardWarnings(withProof("gate"), kinds)).toHaveLength(1)
})
