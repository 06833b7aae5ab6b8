/** Courses that are written down, for `--course`. */
import type { Course, Round } from "./course.ts"

/** One round for each step. */
const inTurn = (...steps: readonly string[]): readonly Round[] =>
  steps.map((step, index) => ({ turns: [{ step, seed: index + 1, pause: 3_000 }], awaitsPage: true }))

export const fixedCourses: Readonly<Record<string, Course>> = {
  /** Part of `npm run test:slow`. */
  short: {
    layout: "pair",
    services: ["address", "command"],
    rounds: [
      { turns: [{ step: "power", seed: 1, pause: 1_000 }], awaitsPage: true },
      { turns: [{ step: "freeze", seed: 1, pause: 3_000 }] },
    ],
  },
  stops: {
    layout: "three",
    services: ["disk"],
    rounds: inTurn("power", "stop-fails-once", "stop-lies", "stop-hangs"),
  },
  dependents: {
    layout: "pair",
    services: ["dependent"],
    rounds: inTurn("power", "move-disk", "stop-disk", "stop-fails"),
  },
  fencing: {
    layout: "three",
    services: ["disk"],
    rounds: inTurn("cable", "fence-slow", "fence-deaf", "fence-wrong-plug"),
  },
  orders: {
    layout: "2x1",
    services: ["address", "command"],
    rounds: [
      ["stop", "reboot-all"],
      ["standby", "maintenance", "restart-all"],
      ["stop", "site-power"],
      ["reboot-all"],
    ].map((steps, round) => ({ turns: steps.map((step) => ({ step, seed: round + 1, pause: 12_000 })) })),
  },
  emergency: {
    layout: "2x2",
    services: ["address", "command"],
    rounds: inTurn("force", "site-power", "force"),
  },
  /** Pages that only a node can send, the restart of their sender, and a cluster that falls silent. */
  pages: {
    layout: "pair",
    services: ["address"],
    rounds: [
      ...inTurn("power", "blackout"),
      {
        turns: [
          { step: "witness", seed: 1, pause: 75_000 },
          { step: "reboot-all", seed: 1, pause: 3_000 },
        ],
        awaitsPage: true,
      },
    ],
  },
  ports: {
    layout: "three",
    services: ["nginx", "port"],
    rounds: inTurn("port-closed", "port-closed", "port-closed"),
  },
  /** The first loss tests a promise. The last one may come before the status has noticed the repair. */
  names: {
    layout: "2x1",
    services: ["named"],
    rounds: inTurn("site-power", "key-wrong", "secondary-lags", "site-power"),
  },
  imported: {
    layout: "pair",
    services: ["keepalived", "pacemaker"],
    rounds: inTurn("power", "kill", "cable", "blackout", "last-member", "last-member-everywhere"),
  },
}
