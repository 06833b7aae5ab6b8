/** Default paths, and the path options that several commands share. */
import { defaultPaths } from "../../protocol/default-paths.ts"
import type { Options } from "./command-line/description.ts"

/** Where the packages install docs/. The archives install it, like the program, below /usr/local. */
export const docsDirectory = `${process.execPath.startsWith("/usr/local/lib/quorumbeat/") ? "/usr/local" : "/usr"}/share/doc/quorumbeat/docs`

export const configOption = {
  config: { value: "FILE", default: defaultPaths.config, about: "cluster configuration" },
} as const satisfies Options

export const nodeOption = {
  node: {
    value: "NAME",
    about: "name of this node (default: the node with this machine's key, or else the host name)",
  },
} as const satisfies Options
