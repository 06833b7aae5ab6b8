/** The endurance run: one aged cluster, and one drawn fault or command in every minute. */
import { createRandom } from "../../node-agent/core/step/random.ts"
import { between, pick } from "./chance.ts"
import type { Course } from "./course.ts"

/** None of these ends the processes of the spared node. */
const steps = [
  ...[
    "power",
    "site-power",
    "reboot",
    "kill",
    "signal",
    "kill-shell",
    "freeze",
    "crash",
    "full-disk",
    "restart",
  ],
  ...["cable", "one-way", "wan", "wan-one-way", "site-cut-off", "witness", "uplink", "name-server"],
  ...["move", "standby", "maintenance", "stop", "ticket-move", "rehearse", "mistake"],
]

export function enduranceCourse(seed: number, minutes: number): Course {
  const random = createRandom(seed)
  const rounds = Array.from({ length: minutes }, (_, index) => ({
    turns: [
      { step: pick(random, steps), seed: between(random, 0, 2 ** 32 - 1), pause: between(random, 0, 25_000) },
    ],
    lasts: 60_000,
    awaitsPage: index % 2 === 0,
  }))
  return { layout: "2x2", services: ["nginx", "database"], spared: "b1", isAged: true, rounds }
}
