/** The rules about stops, each removed from the source. */
import { patch } from "../../support/removed-rules.ts"
import type { Mutation } from "../mutations.ts"

export const stopMutations: readonly Mutation[] = [
  {
    name: "stop-goes-on",
    rule: "[S34] a failed stop leaves the programs before it running",
    patches: [
      patch("protocol/configuration/stop-times.ts", "return resource.isProgram &&", "return false &&"),
    ],
    shown: { by: "schedule", schedule: "writer-hangs" },
  },
  {
    name: "stop-under-dependent",
    rule: "[S38] a stop waits for the dependents on its node",
    patches: [
      patch(
        "node-agent/core/service/activations.ts",
        "isNeeded(node, service) ? order : undefined",
        "undefined",
      ),
    ],
    shown: { by: "schedule", schedule: "disk-fails" },
  },
  {
    name: "restart-under-dependent",
    rule: "[S38] nothing is restarted in place under a dependent",
    patches: [patch("node-agent/core/service/restart.ts", "if (isNeeded(node, service)) return false", "")],
    shown: { by: "schedule", schedule: "disk-fails" },
  },
  {
    name: "dependent-stays",
    rule: "[S38] a node stops the dependents of what it has given up",
    patches: [
      patch(
        "node-agent/core/service/activations.ts",
        "if (missing !== undefined) giveUp",
        "if (false) giveUp",
      ),
    ],
    shown: { by: "schedule", schedule: "disk-fails-under-maintenance" },
  },
  {
    name: "revoked-under-dependent",
    rule: "[S38] a service that moves keeps its right until its dependents have stopped",
    patches: [
      patch(
        "node-agent/core/service/coordinator/revocation.ts",
        'phase !== undefined && phase !== "stopped"',
        "false",
      ),
    ],
    shown: { by: "schedule", schedule: "disk-moves" },
  },
  {
    name: "start-after-leaving",
    rule: "[S28] a service that is about to stop allows no start after it",
    patches: [
      patch(
        "node-agent/core/service/coordinator/placement.ts",
        "leavingPrerequisite(node, situation)",
        "undefined",
      ),
    ],
    shown: { by: "schedule", schedule: "standby-in-order" },
  },
  {
    name: "relapse-forgotten",
    rule: "[S39] a stop that succeeds does not clear the earlier relapses",
    patches: [patch("node-agent/core/service/strays/probation.ts", "probation?.relapses ?? 0", "0")],
    shown: { by: "schedule", schedule: "stray-comes-back" },
  },
]
