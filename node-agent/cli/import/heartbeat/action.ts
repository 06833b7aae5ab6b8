/** `quorumbeat import heartbeat`. */
import { readdirSync, readlinkSync } from "node:fs"
import { hostname } from "node:os"
import { dirname, join } from "node:path"
import { tryOr } from "../../../../protocol/result.ts"
import { action } from "../../command-line/description.ts"
import { readInputLeniently } from "../../input.ts"
import { BlockDevices } from "../block-devices.ts"
import type { Input } from "../draft.ts"
import { importOptions, ofNode, runImport } from "../report.ts"
import type { Scripts } from "./resources.ts"
import { translateHeartbeat } from "./translate.ts"

export const fromHeartbeat = action({
  summary: "write a draft from Linux-HA's ha.cf and haresources",
  changes: true,
  about: `Writes a draft from Heartbeat's ha.cf and haresources, and lists what becomes of every line. If the other node's ha.cf
differs, add it as NODE=HA_CF. Where ucast lines do not give the nodes' addresses, add --link. Your own scripts are looked for in
resource.d beside HARESOURCES. authkeys is not read. \`quorumbeat import --help\` has the steps that follow.`,
  words: ["HA_CF", "HARESOURCES", "[NODE=HA_CF]"],
  options: importOptions,
  examples: [
    "import heartbeat /etc/ha.d/ha.cf /etc/ha.d/haresources --link a=10.0.0.1 --link b=10.0.0.2",
    "import heartbeat /etc/ha.d/ha.cf /etc/ha.d/haresources b=b/ha.cf",
  ],
  run({ words: [haCf, haresources, other], values }) {
    const second = other === undefined ? undefined : ofNode(other, "NODE=HA_CF, with the other node's name")
    const files = {
      haCf: inputOf(haCf),
      second: second && { node: second[0], ...inputOf(second[1]) },
      haresources: () => inputOf(haresources),
      devices: new BlockDevices(hostname()),
      scripts: scriptsIn(join(dirname(haresources), "resource.d")),
    }
    const stop = "systemctl disable --now heartbeat && systemctl mask heartbeat"
    return runImport({ stop, page: "heartbeat", read: (links) => translateHeartbeat(files, links) }, values)
  },
})

function inputOf(file: string): Input {
  return { file, text: readInputLeniently(file) }
}

function scriptsIn(folder: string): Scripts {
  const targetOf = (name: string): string => tryOr(() => readlinkSync(join(folder, name)), name)
  return tryOr(() => new Map(readdirSync(folder).map((name) => [name, targetOf(name)])), undefined)
}
