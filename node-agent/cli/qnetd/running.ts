/** What the Corosync on this machine runs with. */
import { corosyncConfAt } from "../../qnetd/host/corosync-files.ts"
import { corosyncFile, quorumFlags, quorumStatus, runningValues } from "./corosync-file.ts"

/** The field names are those of the JSON output. */
export interface RunningCorosync {
  readonly quorate: boolean
  readonly two_node: boolean
  /** `disabled`: an operator has set its votes to 0 to force quorum. */
  readonly device: "loaded" | "disabled" | "not-loaded" | "none"
  /** The other members without the device's vote. Corosync shows them only while the device runs here. */
  readonly peers_without_vote: readonly number[]
}

/** Corosync's CS_OK. */
const reloadOk = "1"

/** Undefined if this machine is not a node of `cluster`, by default the one in its corosync.conf. */
export function runningCorosync(cluster?: string): RunningCorosync | "no-answer" | undefined {
  const file = corosyncConfAt(corosyncFile)
  if (file === undefined || file.cluster !== (cluster ?? file.cluster)) return undefined
  const values = runningValues(file.cluster)
  const status = values.size === 0 ? "" : quorumStatus()
  if (!status.includes("Flags:")) return "no-answer"
  const own = values.get("runtime.votequorum.this_node_id")
  // The columns are the node id, its votes, and the device: not registered, or alive and voting.
  const members = [...status.matchAll(/^ *(\d+) +\d+ +(?:NR|N?A,NV,\w+) /gm)]
  const loaded = values.get("quorum.device.votes") === "0" ? "disabled" : "loaded"
  const missing = file.device === undefined ? "none" : "not-loaded"
  // A reload that fails has already deleted the removed keys, but the votes are still counted as before.
  const hasReloadFailed = (values.get("config.reload_status") ?? reloadOk) !== reloadOk
  const expected = Number(/^Expected votes: *(\d+)/m.exec(status)?.[1])
  const isStillCounted =
    hasReloadFailed && expected > file.numbers.nodeVotes.reduce((sum, each) => sum + each)
  return {
    quorate: quorumFlags(status).includes("Quorate"),
    two_node: quorumFlags(status).includes("2Node"),
    device: values.has("quorum.device.model") || isStillCounted ? loaded : missing,
    peers_without_vote: members.flatMap(([, id]) => (id === own ? [] : Number(id))),
  }
}
