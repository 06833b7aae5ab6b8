/** The steps of `service add --data` that need the cluster or the terminal. */
import type { ClusterConfig, ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { mirrorOf } from "../../../resources/directory/mirror-of.ts"
import { fetchStatus } from "../../agent-client.ts"
import { onTerminal } from "../../interruption.ts"
import { hasTerminal } from "../action.ts"
import { awaitStart, despiteRestart } from "../first-start.ts"
import { Instances } from "../instances.ts"
import { mirrorAsker } from "../mirror/ask.ts"
import { awaitSync } from "../mirror/first-sync.ts"
import { existingMirror, type Mirror, planMirror, type WantedMirror } from "../mirror/plan.ts"
import { askAboutUnit } from "./adoption.ts"
import type { PlannedStack } from "./compose.ts"
import type { AddOptions } from "./options.ts"

export function wantedMirror(name: string, asked: AddOptions, stack?: PlannedStack): WantedMirror {
  return {
    name,
    isOfContainers: stack !== undefined,
    paths: stack?.paths ?? [...new Set(asked.data.map((path) => path.replace(/(?<=.)\/+$/, "")))],
    nodes: asked.nodes?.split(","),
    source: asked["data-from"],
    size: asked["size-mb"],
  }
}

/** Undefined without paths, and for an existing service that has no mirror. `asked` has full unit names. */
export async function mirrorFor(
  wanted: WantedMirror,
  { active, existing }: { readonly active: ClusterConfig; readonly existing: ServiceConfig | undefined },
  { unit: units, yes, "runtime-dir": runtimeDirectory }: AddOptions,
  stack?: PlannedStack,
): Promise<Mirror | undefined> {
  if (wanted.paths.length === 0) return undefined
  if (existing !== undefined) return existingMirror(wanted, existing, active)
  const runsOn = async (node: string): Promise<boolean | undefined> => {
    if (stack !== undefined) return stack.runsOn.includes(node)
    const states: (string | undefined)[] = []
    for (const unit of units) {
      const answer = await askAboutUnit(runtimeDirectory, node, { kind: "unit", verb: "look", unit })
      states.push(answer.kind === "ok" ? answer.value.state : undefined)
    }
    if (states.includes("running")) return true
    return states.every((state) => state === "stopped") ? false : undefined
  }
  return planMirror(wanted, {
    active,
    self: (await fetchStatus(runtimeDirectory)).status.node.name,
    ask: mirrorAsker(runtimeDirectory),
    runsOn,
    choose: hasTerminal() && !yes ? chooseSource : undefined,
  })
}

/** There is no default, because the wrong node's data may be that of a fresh installation. */
function chooseSource(nodes: readonly string[]): Promise<string> {
  return onTerminal(async (ask) => {
    for (;;) {
      const answer = await ask(`Whose files count? [${nodes.join("/")}] `)
      if (nodes.includes(answer)) return answer
    }
  })
}

/** Waits for the first start and the second copy, also after an interruption. Other services need neither. */
export async function completeMirror(service: ServiceConfig, runtimeDirectory: string): Promise<void> {
  const mirror = mirrorOf(service)
  if (mirror === undefined) return
  const { name, resources } = service
  const instances = new Instances(name, runtimeDirectory)
  const { expected, state } = await instances.service()
  if (expected === false) return
  if (state !== "running")
    await awaitStart(name, runtimeDirectory, {
      extraTime: resources.reduce((sum, { startTimeout }) => sum + startTimeout, 0),
      isChanging: async () => false,
      runOn: async () => "",
    })
  await awaitSync({ name, port: mirror.port }, () => despiteRestart(() => instances.service()))
}
