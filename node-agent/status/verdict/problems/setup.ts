/** Problems of a node's set-up: the files of its next start, its local data, and its direct receivers. */

import { command, remedy } from "../../../../protocol/remedy.ts"
import type { FileFault, LocalData } from "../../report/answer.ts"
import { dataOptions } from "../words.ts"
import { type Detailed, entry, noIncident, type OfNode, pages } from "./entry.ts"
import { theService, thisNode } from "./targets.ts"

type OfFile = OfNode & Detailed & Pick<FileFault, "role" | "file">

const repairs: Readonly<Record<FileFault["role"], string>> = {
  configuration: "correct the file, or copy it from another node",
  options: "correct QUORUMBEAT_OPTIONS in that file",
  "node-key": "correct the file's mode, or restore it from a backup",
  "ring-key": "correct the file's mode, or copy it from another node",
  state: "mount or repair the disk of the state directory",
  "witness-ca":
    "copy the file from another node, or restart the agent without it if the witness no longer needs it",
  hook: "correct the program, or restart the agent without its --hook",
  alerts: "correct the file, which the agent then loads by itself",
  receivers: "add the receivers again, unless another node restores them",
}

export const setupProblems = {
  "start-file-faulty": entry<OfFile>({
    means: "A file that the agent needs at its next start is faulty.",
    severity: "warning",
    text: ({ node, detail }) => `${node} would not come back after a restart: ${detail}`,
    fix: ({ node, role }) => `Before ${node} restarts, ${repairs[role]}.`,
    paging: pages("restart-blocked", thisNode),
  }),
  "optional-file-faulty": entry<OfFile>({
    means: "The node cannot use its alert rules, its receivers, a hook or the witness's CA.",
    severity: "warning",
    text: ({ node, detail }) => `${node} cannot use ${detail}`,
    fix: ({ node, role }) => `On ${node}, ${repairs[role]}.`,
    paging: pages("file-unusable", thisNode),
  }),
  "local-data": entry<LocalData>({
    means: "A unit keeps data on its node's own disk. This is only listed under `next failure`.",
    severity: "warning",
    text: ({ service, paths, error }) =>
      paths.length === 0
        ? `it is unknown which data ${service} keeps: ${error}`
        : `the data of ${service} in ${paths.join(", ")} stays behind in a failover`,
    fix: ({ service, paths }) =>
      paths.length === 0
        ? "Correct that cause, or list the data in local_data of the service."
        : remedy`To mirror it, remove the service and add it again with ${dataOptions(paths)}. Or accept that: ${command(`quorumbeat service add ${service} --accept-local-data`)}`,
    paging: noIncident("because it does not degrade the status", theService),
  }),
  "receivers-differ": entry<OfNode & Detailed & { peer: string }>({
    means: "Two nodes cannot pass their alert receivers to each other.",
    severity: "warning",
    text: ({ node, peer, detail }) => `${node} and ${peer} may have different alert receivers: ${detail}`,
    fix: () => "Correct that cause. The nodes keep trying.",
    paging: pages("receivers-differ", (data, status) => ({
      ...thisNode(data, status),
      subject: status.node.site,
    })),
  }),
  "direct-page-failing": entry<OfNode & Detailed & { receiver: string }>({
    means:
      "A receiver did not accept the node's last notification. With a witness, this is only listed under `warnings`.",
    severity: "warning",
    text: ({ node, receiver, detail }) => `${node} could not page receiver ${receiver}: ${detail}`,
    fix: ({ receiver }) =>
      remedy`Check the receiver and the firewall, then run: ${command(`quorumbeat alerts test ${receiver}`)}`,
    paging: pages("receiver-failing", (data, status) => ({
      ...thisNode(data, status),
      subject: data.receiver,
    })),
  }),
}
