/** Services and commands for the tests of `quorumbeat rehearse`. */
import { spawn } from "node:child_process"
import { join } from "node:path"
import { expect } from "vitest"
import type { Agent } from "../../support/cluster/agent.ts"
import type { ServicePlan } from "../../support/cluster/cluster-toml.ts"
import type { ClusterLayout } from "../../support/cluster/layout.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { type Lab, timeout } from "../lab.ts"

/** A service whose start fails on a node while the file `broken-NODE` exists. */
export function flag(
  name: string,
  { directory }: ClusterLayout,
  keys: ServicePlan["keys"] = {},
): ServicePlan {
  const file = `${directory}/${name}-$QUORUMBEAT_NODE`
  const shell = (script: string) => ["/bin/sh", "-c", script]
  const commands = {
    start: shell(`[ ! -e ${directory}/broken-$QUORUMBEAT_NODE ] && : >${file}`),
    stop: shell(`rm -f ${file}`),
    monitor: shell(`[ -e ${file} ] || exit 7`),
  }
  return {
    name,
    keys: { proof: "self-lease", self_lease_margin_ms: 50, ...keys },
    resources: [{ kind: "command", name, ...commands }],
  }
}

export function startCommand(program: string, { node }: Agent, line: string, inside: readonly string[] = []) {
  const words = [...line.split(" "), "--runtime-dir", node.runtimeDirectory]
  const [first = "", ...rest] = [...inside, process.execPath, program, ...words]
  const child = spawn(first, rest, { detached: true })
  let output = ""
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (part) => (output += part))
  const ended = new Promise<{ status: number | null; output: string }>((resolve) =>
    child.on("close", (status) => resolve({ status, output })),
  )
  const printed = (text: string) =>
    waitFor({ what: text, limit: timeout, instead: () => output }, () => output.includes(text) || undefined)
  return { child, ended, printed }
}

export function operatorOf(lab: Lab) {
  const start = (node: string, line: string) => startCommand(lab.program, lab.agent(node), line)
  const run = (node: string, line: string) => start(node, line).ended
  /** Each running service as `name owner preference`. */
  const placement = async (node: string) =>
    (await lab.presentStatusOf(lab.agent(node))).services
      .filter(
        ({ state, reason_code: why }) => state === "running" && (why === undefined || why === "maintenance"),
      )
      .map(({ name, owner, preferred = "-" }) => `${name} ${owner} ${preferred}`)
      .sort()
  const healthy = () =>
    expect
      .poll(async () => (await Promise.all(lab.cluster.agents.map((each) => each.complaints()))).flat(), {
        timeout,
      })
      .toEqual([])
  const placed = async (node: string, expected: readonly string[]) => {
    await expect.poll(() => placement(node), { timeout }).toEqual(expected)
    await healthy()
  }
  const broken = (node: string) => join(lab.cluster.layout.directory, `broken-${node}`)
  return { start, run, placement, placed, broken }
}
