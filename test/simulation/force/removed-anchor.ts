/** Courses in which the operator forces a machine that was removed from the cluster while it was away. */

import { nodeId } from "../../../protocol/units.ts"
import { key, type Plain } from "../../support/config-builder.ts"
import { change } from "../../support/configurations.ts"
import { forced, need, promoted, takenBack } from "./course-steps.ts"
import { ForcedCluster, type Proof } from "./troubles.ts"

interface Circumstances {
  /** The removed node was only cut off, so it still has sessions with the others' earlier runs. */
  readonly isRunning?: boolean
  /** The others form a membership before the path to it works. A calm lease would outlast that by itself. */
  readonly isPathLast?: boolean
  /** What happens to it once the others have been started. */
  readonly trouble?: (cluster: ForcedCluster) => void
  /** Its id goes to a node with these keys, which never starts. */
  readonly successor?: Plain
}

/** The last node is removed while it is away. The others fail, it is forced, and they return. */
function forcedAfterRemoval(
  sizes: readonly number[],
  proof: Proof,
  { isRunning, isPathLast, trouble, successor }: Circumstances = {},
): ForcedCluster {
  const cluster = new ForcedCluster(sizes, proof, isPathLast ? { timings: { voice_ttl_ms: 10_000 } } : {})
  const { world, ids, file } = cluster
  const anchor = ids.length
  const others = ids.slice(0, -1)
  if (isRunning) cluster.isolate(anchor)
  else world.powerOff(anchor)
  cluster.run(30)
  const remaining = anchor - 1
  const nodes = file.node as readonly Plain[]
  const kept = nodes.slice(0, -1)
  cluster.give(remaining, { kind: "fence-confirm", node: nodeId(anchor) })
  const files = successor ? [kept, [...kept, { ...nodes.at(-1), ...successor }]] : [kept]
  for (const [index, node] of files.entries()) {
    const answer = change(world, remaining, { ...file, version: index + 2, node })
    need(answer.startsWith("done"), answer)
  }
  cluster.run(20)
  cluster.lose(...others)
  world.heal()
  if (!isRunning) world.start(anchor)
  forced(cluster, anchor, ...others)
  if (proof === "database") promoted(cluster, anchor)
  need(cluster.runsWithin(10), "the force did not start the service")
  // The others cannot know the forced epochs (SPEC FQ11.2).
  world.tolerate((rule, what) => ["I3", "I7"].includes(rule) || what.startsWith("set "))
  world.start(...others)
  trouble?.(cluster)
  if (isPathLast) {
    cluster.isolate(anchor)
    world.after(800, () => world.heal())
  }
  cluster.run(40)
  need(!cluster.owners.includes(anchor), "the forced node continues")
  return cluster
}

export const removedAnchorCourses = {
  "[FQ1] a node that the witness does not know is refused, unless the witness is named"() {
    const cluster = new ForcedCluster([3])
    cluster.world.uplink.refusal = "refused:unknown-key"
    cluster.world.powerOff(1, 2)
    cluster.run(30)
    need(cluster.force(3, 1, 2)?.message.includes("probably removed"), "not refused")
    cluster.give(3, { kind: "quorum-force", off: [nodeId(1), nodeId(2)], isWitnessOff: true })
    return takenBack(cluster)
  },
  "[FQ18] returning nodes wait for a forced node that they have removed": () =>
    takenBack(forcedAfterRemoval([3], "self-lease")),
  "[FQ18] they also wait if it was only cut off, and the service needs fencing": () =>
    takenBack(forcedAfterRemoval([3], "operator", { isRunning: true })),
  "[FQ18] a whole site waits for the first hello of a removed node": () =>
    takenBack(forcedAfterRemoval([3], "self-lease", { isRunning: true, isPathLast: true })),
  "[FQ18] another site waits for it too": () => takenBack(forcedAfterRemoval([2, 2], "gate")),
  "[FQ18] its writes are given up only by an accepted loss"() {
    const cluster = forcedAfterRemoval([3], "database")
    need(
      JSON.stringify(cluster.status(1)).includes("while quorum was forced on removed node 3"),
      "no reason is given",
    )
    // The oracle would take the set on the removed node's disk for that of the site.
    cluster.world.loseDisk(3)
    return promoted(cluster, 1)
  },
  "[FQ18] its writes also count after its force has lapsed"() {
    const cluster = forcedAfterRemoval([3], "database", { trouble: (each) => each.reboot(3) })
    need(cluster.owners.length === 0, "promoted without accept-loss")
    return cluster
  },
  "[FQ18] it is told at once, so a later cut does no harm"() {
    const trouble = (cluster: ForcedCluster) => {
      cluster.run(1)
      cluster.isolate(3)
    }
    return takenBack(forcedAfterRemoval([3], "self-lease", { trouble }))
  },
  "[FQ18] they wait for it although its id has a successor": () =>
    takenBack(
      forcedAfterRemoval([3], "self-lease", { successor: { links: ["10.9.9.3"], public_key: key(9) } }),
    ),
}
