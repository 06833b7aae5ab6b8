/** `quorumbeat import pacemaker`. */
import { hostname } from "node:os"
import { action } from "../../command-line/description.ts"
import { readInput, readInputLeniently } from "../../input.ts"
import { BlockDevices } from "../block-devices.ts"
import type { GivenLinks } from "../draft.ts"
import { importOptions, runImport } from "../report.ts"
import { translatePacemaker } from "./translate.ts"

export const fromPacemaker = action({
  summary: "write a draft from corosync.conf and Pacemaker's CIB",
  changes: true,
  about: `Writes a draft from corosync.conf and the CIB, and lists what becomes of every setting. Save the CIB with
\`cibadmin --query > cib.xml\` or \`pcs cluster cib > cib.xml\`. Where corosync.conf has a host name, give its address with
--link. \`quorumbeat import --help\` has the steps that follow.`,
  words: ["COROSYNC_CONF", "CIB"],
  options: importOptions,
  examples: [
    "import pacemaker /etc/corosync/corosync.conf cib.xml",
    "import pacemaker corosync.conf cib.xml --link a=10.0.0.1 --link b=10.0.0.2",
  ],
  run({ words: [corosync, cib], values }) {
    const read = (links: GivenLinks) =>
      translatePacemaker(
        { file: corosync, text: readInputLeniently(corosync) },
        { file: cib, text: readInput(cib) },
        links,
        new BlockDevices(hostname()),
      )
    // Corosync stays up, or the last of three nodes would lose quorum while it runs the resources.
    return runImport({ stop: "systemctl disable --now pacemaker && systemctl mask pacemaker", read }, values)
  },
})
