/** Takes Debian's Pacemaker and the cluster imported from its CIB through one course, each on its own machines. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { Cluster } from "../cluster/cluster.ts"
import type { Keys, ServicePlan } from "../cluster/cluster-toml.ts"
import { waitFor } from "../cluster/waiting.ts"
import type { Workplace } from "../cluster/workplace.ts"
import { importPacemaker } from "./cib.ts"
import { LoggedGroup, realPacemaker } from "./logged-group.ts"

export const limit = 120_000

export interface Product {
  readonly name: "pacemaker" | "imported"
  start(node: string): void
  whole(): Promise<unknown>
}

type Course<Result> = (group: LoggedGroup, product: Product) => Promise<Result>

export async function sideBySide<Result>(
  { directory, program }: Workplace,
  cib: string,
  course: Course<Result>,
): Promise<{ readonly theirs: Result; readonly ours: Result }> {
  const run = (name: string, product: (group: LoggedGroup) => Promise<Result>): Promise<Result> => {
    const group = new LoggedGroup(join(directory, name))
    return product(group).finally(() => group.stage.machines.remove())
  }
  const theirs = run("pacemaker", (group) => underPacemaker(group, cib, course))
  const ours = run("imported", (group) => imported(group, cib, course, program))
  await Promise.allSettled([theirs, ours])
  return { theirs: await theirs, ours: await ours }
}

async function underPacemaker<Result>(group: LoggedGroup, cib: string, course: Course<Result>) {
  const { stage } = group
  const start = (node: string) => realPacemaker.startOne(stage, node)
  const whole = () =>
    waitFor(
      { what: "all are online", limit, interval: 1_000 },
      async () => (await realPacemaker.isWhole(stage)) || undefined,
    )
  await realPacemaker.prepare(stage)
  await stage.machines.turnOn()
  for (const node of stage.nodes) start(node)
  await whole()
  const file = join(stage.directory, "configuration.xml")
  writeFileSync(file, /<configuration>.*<\/configuration>/s.exec(cib)?.[0] ?? "")
  stage.machines.of("a").run("cibadmin", "--replace", "--scope", "configuration", "--xml-file", file)
  return await course(group, { name: "pacemaker", start, whole })
}

async function imported<Result>(group: LoggedGroup, cib: string, course: Course<Result>, program: string) {
  const { machines, nodes, directory } = group.stage
  const draft: {
    profile: "relaxed"
    timings: Record<string, number>
    services: ServicePlan[]
    fences: Keys[]
  } = JSON.parse(JSON.stringify({ ...importPacemaker(cib).draft, nodes }))
  const cluster = await Cluster.prepare({
    name: "imported",
    directory,
    machines,
    program,
    sites: [{ name: "site", nodes }],
    profile: draft.profile,
    timings: draft.timings,
    services: draft.services,
    fences: draft.fences,
    hasWitness: false,
    hasLedger: false,
    trace: false,
  })
  try {
    cluster.startAgents()
    return await course(group, {
      name: "imported",
      start: (node) => cluster.agent(node).start(),
      whole: () => cluster.whole(limit),
    })
  } finally {
    await cluster.end()
  }
}
