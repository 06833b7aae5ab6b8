/** `quorumbeat quorum force`: runs the services without a quorum, on an operator's word (SPEC FQ). */
import { nodeId } from "../../../protocol/units.ts"
import { exitStatus, print, usageFailure } from "../../host/output.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { forceWarning } from "../../status/verdict/forced.ts"
import { agentOption, askCore, commandAgent, fetchStatus, Refusal } from "../agent-client.ts"
import { action } from "../command-line/description.ts"
import { noteChange } from "../command-line/outcome.ts"
import { command } from "../command-line/parse.ts"
import { confirmation, confirmed } from "./action.ts"

/** No node or site can have this name. */
const witnessName = "@witness"

export const quorum = command("quorum", {
  summary: "run the services without a quorum, in an emergency",
  about: `Lets this node and the nodes that it reaches run the services although too many voters are gone, for example the other node and the
witness. You assert that all absent nodes are powered off. The forced quorum ends when enough voters are back.`,
  notes: `The cluster cannot check your assertion. If an absent node is running, services run twice (split brain). The forced quorum also
ends when this node or its agent restarts. A database stays down until you run quorumbeat service accept-loss.`,
  actions: {
    force: action({
      summary: "assert that the absent nodes are off, and continue without them",
      options: {
        off: {
          value: "NAMES",
          required: true,
          multiple: true,
          about: "all absent nodes or their sites, separated by commas",
        },
        ...confirmation,
        ...agentOption,
      },
      examples: ["quorum force --off a1", "quorum force --off north,b2 --yes"],
      changes: true,
      async run({ values, show, isJson }) {
        const directory = values["runtime-dir"]
        const { status } = await fetchStatus(directory)
        const given = values.off.flatMap((names) => names.split(",")).map((name) => name.trim())
        const ofNodes = given.filter((name) => name !== witnessName)
        if (ofNodes.length === 0) throw usageFailure(`--off ${witnessName}: name the absent nodes too`)
        const nodes = [...new Set(ofNodes.flatMap((name) => nodesNamed(status, name)))]
        const witness = given.includes(witnessName) && { isWitnessOff: true }
        const force = { kind: "quorum-force", off: nodes.map(({ id }) => nodeId(id)), ...witness } as const
        const names = [...nodes.map(({ name }) => name), ...(witness ? ["the witness"] : [])]
        const warning = forceWarning(status, names)
        const trial = await askCore(directory, { ...force, isTrial: true })
        if (trial.kind === "refused") throw new Refusal(trial)
        if (trial.isUnchanged !== true) {
          if (!isJson) for (const line of warning) print(line)
          if (!values.yes)
            await confirmed(`services run twice unless you have powered off ${names.join(", ")}`)
        }
        const result = trial.isUnchanged ? trial : await commandAgent(directory, force)
        noteChange(trial.isUnchanged !== true)
        show({ kind: result.kind, message: result.message, warning }, () => result.message)
        return exitStatus.done
      },
    }),
  },
})

function nodesNamed({ node, peers, cluster }: NodeStatus, name: string) {
  const all = [node, ...peers]
  const named = all.filter((each) => each.name === name)
  const found = named.length > 0 ? named : all.filter(({ site }) => site === name)
  if (found.length === 0) throw usageFailure(`--off ${name}: not a node or site of cluster ${cluster}`)
  return found
}
