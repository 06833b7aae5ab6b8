/** The steps of `service add --compose` that need the cluster. The command answers for its own machine. */
import { resolve } from "node:path"
import type { ClusterConfig, ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { err, ok, type Result, reasonOf } from "../../../../protocol/result.ts"
import { waitingFor } from "../../../host/kernel/waiting/progress.ts"
import { stacksIn } from "../../../resources/compose/check.ts"
import { type StackAnswer, StackAnswers, type StackRequest } from "../../../resources/compose/questions.ts"
import { fetchConfiguration, fetchStatus } from "../../agent-client.ts"
import { pathOf } from "../../config/text/cluster-text.ts"
import { TomlEditor } from "../../config/text/toml-editor.ts"
import { askNode } from "../../questions.ts"
import { type AskStack, type PlannedStack, planStack } from "./compose.ts"
import type { AddOptions } from "./options.ts"

export function stackAsker(runtimeDirectory: string): AskStack {
  const here = new StackAnswers()
  const askOnce = async (node: string, request: StackRequest): Promise<Result<object, string>> => {
    const { status } = await fetchStatus(runtimeDirectory)
    const peer = status.peers.find(({ name }) => name === node)
    if (peer !== undefined) return askNode(runtimeDirectory, peer, { kind: "stack", request })
    if (node !== status.node.name) return err(`${node} is not a node of the cluster`)
    const { services } = await fetchConfiguration(runtimeDirectory)
    const managed = services.flatMap(({ resources }) => resources)
    return waitingFor("the container engine", () => here.answer(request, managed)).then(ok, (cause) =>
      err(`${node}: ${reasonOf(cause)}`),
    )
  }
  return async <Request extends StackRequest>(node: string, request: Request) => {
    for (;;) {
      const answer = await askOnce(node, request)
      if (answer.kind === "error") return answer
      if (!("isPending" in answer.value)) return ok(answer.value as StackAnswer[Request["verb"]])
    }
  }
}

/** Undefined without `--compose`. */
export async function stackFor(
  name: string,
  asked: AddOptions,
  { active, existing }: { readonly active: ClusterConfig; readonly existing: ServiceConfig | undefined },
): Promise<PlannedStack | undefined> {
  if (asked.compose === undefined) return undefined
  const file = resolve(asked.compose)
  const able = active.nodes.filter(({ id }) => existing?.nodes.includes(id) ?? true).map((node) => node.name)
  const wanted = {
    name,
    file,
    engine: asked.engine,
    nodes: asked.nodes?.split(",") ?? able,
    isForced: asked.force,
    existing: stacksIn(existing?.resources ?? []).find((stack) => stack.file === file),
  }
  return await planStack(wanted, stackAsker(asked["runtime-dir"]))
}

/** For a repeated command. Undefined if the configuration has this digest already. */
export function withDigest(
  text: string,
  service: ServiceConfig,
  version: number,
  { digest }: PlannedStack,
): string | undefined {
  const [stack] = stacksIn(service.resources)
  if (stack === undefined || digest === undefined || stack.digest === digest) return undefined
  const file = new TomlEditor(text).set(["version"], version)
  const path = [...pathOf(file, "service", service.name), "resource", service.resources.indexOf(stack)]
  return file.set([...path, "digest"], digest).text
}
