/** `quorumbeat import keepalived`. */
import { usageFailure } from "../../../host/output.ts"
import { action } from "../../command-line/description.ts"
import { readInputLeniently } from "../../input.ts"
import { importOptions, ofNode, runImport } from "../report.ts"
import { importKeepalived } from "./keepalived.ts"

export const fromKeepalived = action({
  summary: "write a draft from the keepalived.conf of each node",
  changes: true,
  about: `Writes a draft from the keepalived.conf of each node, and lists what becomes of every setting. NAME is the node's host name,
which also decides the lines with @NAME. Copy the whole /etc/keepalived of another node, because the files that it includes
are looked for beside FILE. \`quorumbeat import --help\` has the steps that follow.`,
  words: ["NAME=FILE..."],
  options: importOptions,
  examples: [
    "import keepalived a=/etc/keepalived/keepalived.conf b=b/keepalived.conf",
    "import keepalived a=a.conf b=b.conf --cluster edge --link a=10.0.0.1 --link b=10.0.0.2",
  ],
  run({ words, values }) {
    const paths = new Map(words.map((word) => ofNode(word, "NAME=FILE, with the node's host name")))
    if (paths.size < words.length) throw usageFailure("a NAME is given twice; each node has one file")
    const stop = "systemctl disable --now keepalived && systemctl mask keepalived"
    return runImport({ stop, read: (links) => importKeepalived(paths, links, readInputLeniently) }, values)
  },
})
