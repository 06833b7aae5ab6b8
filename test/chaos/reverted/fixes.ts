/** Faults that the product once had: the patches that take each fix out again, and a course that finds the fault. */
import type { Patch } from "../../../node-agent/build.ts"
import { patch } from "../../support/removed-rules.ts"
import type { Course } from "../course.ts"

export interface Fix {
  /** For `--fixes`. */
  readonly name: string
  readonly patches: readonly Patch[]
  /** Drawn from one or two kinds of step. Kept as data, because a seed draws others when the catalogue grows. */
  readonly course: Course
  /** The findings that this fault can cause. Any other one proves nothing about it. */
  readonly finding: RegExp
}

const twoOwners = /^two nodes answer/
const brokenPromise = /^a promise is broken/
const staysDown = /^(a display says healthy|not everything runs|not every incident is closed)/

export const fixes: readonly Fix[] = [
  {
    name: "left-address",
    patches: [
      patch(
        "node-agent/host/kernel/gate/old-addresses.ts",
        "for (const address of [...gated, ...this.#marked()]) this.#addresses.add(address)",
        "",
      ),
    ],
    course: {
      layout: "three",
      services: ["address"],
      rounds: [
        {
          turns: [
            { step: "kill", seed: 747013304, pause: 3074 },
            { step: "drop-node", seed: 2250302378, pause: 6060 },
          ],
        },
      ],
    },
    finding: twoOwners,
  },
  {
    name: "interrupted-change",
    patches: [
      patch(
        "node-agent/core/configuration/holds.ts",
        "return node.ring !== undefined && ringVersion(node) >= completesChanges",
        "return false",
      ),
    ],
    course: {
      layout: "pair",
      services: ["address"],
      // The seed kills the command just after its fifth line, when it has ordered the stop.
      rounds: [{ turns: [{ step: "reconfigure", seed: 411, pause: 447 }] }],
    },
    finding: staysDown,
  },
  {
    name: "lease-file",
    patches: [
      patch(
        "node-agent/realtime/leases.ts",
        "(files, { config }) => files.configure(leasedServices(config, self)),",
        "() => undefined,",
      ),
    ],
    course: {
      layout: "pair",
      services: ["address", "command"],
      rounds: [
        {
          turns: [
            { step: "remove", seed: 265254127, pause: 3163 },
            { step: "blackout", seed: 1536183377, pause: 3238 },
          ],
        },
      ],
    },
    finding: staysDown,
  },
  {
    name: "own-address",
    patches: [
      patch("protocol/configuration/checks/hazards.ts", "  reservedAddressHazards,\n", ""),
      patch("node-agent/host/kernel/interface.ts", '.filter(({ origin }) => origin === "agent")', ""),
      patch(
        "node-agent/host/kernel/interface.ts",
        'origin !== "agent" && (!on.isLoopback || device === "lo")',
        "false",
      ),
    ],
    course: {
      layout: "three",
      services: ["address"],
      rounds: [{ turns: [{ step: "wrong-address", seed: 3360536922, pause: 3020 }] }],
    },
    finding: staysDown,
  },
  {
    name: "dashboard-verdict",
    patches: [
      patch(
        "node-agent/status/verdict/overview/brief.ts",
        "nextFailure: verdict.next_failure.outcome",
        'nextFailure: verdict.threats.length > 0 ? "survived" : verdict.next_failure.outcome',
      ),
    ],
    course: {
      layout: "pair",
      services: ["address"],
      rounds: [
        {
          turns: [
            { step: "standby", seed: 265254127, pause: 3163 },
            { step: "power", seed: 1536183377, pause: 3238 },
          ],
        },
      ],
    },
    finding: brokenPromise,
  },
  {
    name: "other-subnet",
    patches: [
      patch(
        "node-agent/core/ticket/reports/standby-reports.ts",
        'return reportOf(node, site)?.services.get(name) ?? { readiness: "unknown", reason }',
        'return { readiness: "ready", node: node.config.nodes.find((each) => each.site === site).id }',
      ),
    ],
    course: {
      layout: "2x1",
      services: ["address"],
      rounds: [
        {
          turns: [
            { step: "widen", seed: 2423649916, pause: 6047 },
            { step: "site-power", seed: 2188685787, pause: 1172 },
          ],
        },
      ],
    },
    finding: brokenPromise,
  },
  {
    name: "awake-vote",
    patches: [
      patch(
        "node-agent/core/ticket/waking.ts",
        "if (state === undefined || view === undefined || !witnessVotes(node, state)) return false",
        "return false",
      ),
    ],
    course: {
      layout: "2x1",
      services: ["command"],
      rounds: [
        // After a long need, the vote of the next one has its full TTL and is not given back at once (SPEC M14.5).
        { turns: [{ step: "site-power", seed: 725888579, pause: 55_000 }], haste: 6_000 },
        { turns: [{ step: "wan", seed: 1, pause: 5_000 }], haste: 9_396 },
        { turns: [{ step: "site-power", seed: 1588686861, pause: 3265 }] },
      ],
    },
    finding: brokenPromise,
  },
]
