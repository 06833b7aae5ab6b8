/** Runs a step on a node of the cluster: directly on this one, and as root over SSH on the others. */
import { existsSync } from "node:fs"
import * as v from "valibot"
import { reasonOf } from "../../../../protocol/result.ts"
import { millis } from "../../../../protocol/units.ts"
import { waitingFor } from "../../../host/kernel/waiting/progress.ts"
import { CommandFailure, exitStatus, failure } from "../../../host/output.ts"
import { type Answer, ask } from "../../../host/programs/query.ts"
import type { CorosyncConfiguration, CorosyncNode } from "../../../qnetd/host/corosync-conf.ts"
import { noteChange } from "../../command-line/outcome.ts"
import { ownNodeId } from "../corosync-file.ts"
import { textOf } from "../route.ts"
import { answerSchemas, runStep, type StepAnswer, type StepRequest, type Target } from "./steps.ts"

/** Each completes "waiting for NODE to". */
const tasks: Readonly<Record<StepRequest["step"], string>> = {
  identify: "answer",
  check: "check its Corosync",
  post: "reach the witness",
  plan: "test the new corosync.conf",
  edit: "change corosync.conf",
  confirm: "reload corosync.conf",
  start: "get the witness's vote",
  stop: "stop the quorum device",
}

/** The longest step waits twice for 30 s, and starts a service. */
const timeLimit = millis(180_000)
/** The exit statuses of ssh itself, and of a shell that does not find the program. */
const sshFailed = 255
const notFound = 127

export class ClusterNode {
  readonly name: string
  readonly isLocal: boolean
  readonly #target: Target
  /** The arguments of ssh for each address that may work. */
  #ways: readonly (readonly string[])[]

  constructor(cluster: string, node: CorosyncNode, isLocal: boolean, isProxmox: boolean) {
    this.name = node.name
    this.isLocal = isLocal
    this.#target = { cluster, node: node.id }
    this.#ways = isProxmox
      ? [proxmoxWay(node)]
      : [...new Set([node.name, node.address ?? node.name])].map(login)
  }

  /** A failure names the node. */
  async run<Request extends StepRequest>(request: Request): Promise<StepAnswer<Request["step"]>> {
    try {
      const answer = await waitingFor<unknown>(`${this.name} to ${tasks[request.step]}`, () =>
        this.isLocal ? runStep(this.#target, request) : this.#overSsh(request),
      )
      const parsed = v.safeParse(answerSchemas[request.step], answer)
      if (!parsed.success) throw failure("unexpected answer; install the same version on all nodes")
      if (!this.isLocal) noteChange(Object(answer).changed !== false)
      // The schema was chosen by the same step.
      return parsed.output as StepAnswer<Request["step"]>
    } catch (cause) {
      throw cause instanceof CommandFailure ? failure(`${this.name}: ${cause.message}`) : cause
    }
  }

  async #overSsh(request: StepRequest): Promise<unknown> {
    const { status, stdout, stderr } = await this.#call(JSON.stringify({ target: this.#target, request }))
    // Banners and login scripts come first.
    const lastLine = (text: string): string => text.trim().split("\n").at(-1) ?? ""
    if (status === exitStatus.done) return v.safeParse(jsonSchema, lastLine(stdout)).output
    const said = lastLine(stderr).replace(/^quorumbeat: /, "")
    if (status === sshFailed)
      throw failure(
        `root cannot log in over SSH without a prompt (${said}). Make \`ssh ${this.#ways[0]?.at(-1)}\` work ` +
          "with a key, or use --no-ssh",
      )
    if (status === notFound) throw failure("Quorumbeat is not installed")
    throw failure(
      status === exitStatus.usage ? `${said}; all nodes need the same version of Quorumbeat` : said,
    )
  }

  async #call(input: string): Promise<Answer> {
    const options = ["-T", "-o", "BatchMode=yes", "-o", "ConnectTimeout=10"]
    const answers: Answer[] = []
    for (const way of this.#ways) {
      const program = ["ssh", ...options, ...way, "quorumbeat", "qnetd", "step"]
      const answer = await ask({ program, input, timeLimit }).catch((cause) => {
        throw failure(`ssh: ${reasonOf(cause)}`)
      })
      if (answer.status !== sshFailed) {
        this.#ways = [way]
        return answer
      }
      answers.push(answer)
    }
    return answers[0] ?? { status: sshFailed, stdout: "", stderr: "" }
  }
}

/** This node comes first. */
export function nodesOf(corosync: CorosyncConfiguration, isProxmox: boolean): readonly ClusterNode[] {
  const own = ownNodeId(corosync)
  return corosync.nodes
    .toSorted((a, b) => Number(b.id === own) - Number(a.id === own))
    .map((node) => new ClusterNode(corosync.cluster, node, node.id === own, isProxmox))
}

const jsonSchema = v.pipe(v.string(), v.parseJson())
const membersSchema = v.pipe(
  jsonSchema,
  v.object({ nodelist: v.record(v.string(), v.object({ ip: v.optional(v.string()) })) }),
)

function login(host: string): readonly string[] {
  return ["--", `root@${host}`]
}

/** As `pvecm` does: to the node's management address, with the host key that the cluster has for its name. */
function proxmoxWay({ name, address = name }: CorosyncNode): readonly string[] {
  const members = v.safeParse(membersSchema, textOf("/etc/pve/.members"))
  const host = (members.success ? members.output.nodelist[name]?.ip : undefined) ?? address
  const keys = `/etc/pve/nodes/${name}/ssh_known_hosts`
  const known = existsSync(keys) ? [`UserKnownHostsFile=${keys}`, "GlobalKnownHostsFile=none"] : []
  return [...[`HostKeyAlias=${name}`, ...known].flatMap((option) => ["-o", option]), ...login(host)]
}
