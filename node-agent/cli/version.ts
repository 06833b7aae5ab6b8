/** `quorumbeat version`. */

import packageJson from "../../package.json" with { type: "json" }
import { exitStatus } from "../host/output.ts"
import { command } from "./command-line/parse.ts"

export const version = command("version", {
  summary: "print the version",
  about: "Prints the version of this program and of the Node.js runtime.",
  json: "document",
  exitStatus: "0 success; 2 usage error.",
  run({ show }) {
    const { version } = packageJson
    const { node } = process.versions
    show({ version, node }, () => `quorumbeat ${version} (Node ${node})`)
    return exitStatus.done
  },
})
