/** Checks that the gate works on this machine, and that the saved firewall has no copy of it. */
import { gatedOf } from "../../../../protocol/configuration/kind.ts"
import { viewOf } from "../../../../protocol/configuration/scope.ts"
import { gateFaultText } from "../../../core/step/obstacle.ts"
import { kinds } from "../../../resources/kinds.ts"
import { savedGateRemedy } from "../../../status/verdict/advice/saved-gate.ts"
import { asRoot, type Check, type Finding, fail, faultsOr, pass, unknown, warn, withAgent } from "../check.ts"
import type { Machine } from "../machine.ts"

const needs =
  "the gate needs Linux 5.4 with nf_tables, CAP_NET_ADMIN, CAP_NET_RAW, `lo` up, and no firewall rule that drops its packets on `lo`"

export const gateChecks: readonly Check[] = [
  {
    id: "gate",
    why: "A node whose gate does not open or does not close runs no service that relies on it.",
    find: async (machine) => {
      const gate = machine.agent?.host.gate
      if (gate === undefined || gate.kind === "none") return [await packetTest(machine)]
      return withAgent(machine, () => {
        if (gate.kind === "ready") return [pass("the agent's gate is ready")]
        const effect = gate.blocks ? "blocks all virtual IPs and gated ports" : "is missing"
        return [fail(`the agent's gate ${effect}, ${gateFaultText(gate)}`, needs)]
      })
    },
  },
  {
    id: "saved-firewall",
    why: "nft may reject a whole file that contains the gate's tables, and without an agent they keep the virtual IPs closed.",
    find: async ({ savedFirewall, isRoot }) => {
      const { files, found, doubts } = await savedFirewall()
      const fix = isRoot ? "look for the gate's tables in that file" : asRoot
      return faultsOr(
        [
          ...found.map((saved) => fail(`${saved.file} contains the gate's tables`, savedGateRemedy(saved))),
          ...doubts.map((doubt) => unknown(doubt, fix)),
        ],
        files === 0
          ? "nftables.service has no files"
          : "the files of nftables.service do not contain the gate",
      )
    },
  },
]

async function packetTest({ node, read, testGate, isRoot }: Machine): Promise<Finding> {
  const services = node === undefined ? [] : viewOf(node.config, node.self.id).services
  const fault = services.some((service) => gatedOf(service, kinds).length > 0) ? fail : warn
  // The test has a loopback interface of its own. IFF_UP is the lowest bit.
  if (Number(read("/sys/class/net/lo/flags")) % 2 === 0) return fault("lo is down", "ip link set lo up")
  const test = await testGate()
  if (test.kind === "passed")
    return pass(`the packet test passed in a new network namespace${test.hasIpv6 ? "" : ", without IPv6"}`)
  if (test.kind === "failed") return fault(`the packet test failed: ${test.reason}`, needs)
  return unknown(
    test.reason,
    isRoot ? "run it with CAP_SYS_ADMIN, or when the agent has a gated service" : asRoot,
  )
}
