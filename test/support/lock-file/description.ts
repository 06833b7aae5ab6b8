/** A small kind of resource that only tests know: a file that exists while its service runs. */
import { type ConfigOf, describeKind } from "../../../protocol/configuration/kind.ts"
import { refuse, required, withDefault } from "../../../protocol/configuration/schema.ts"
import { argument, filePath } from "../../../protocol/configuration/values.ts"
import { millis } from "../../../protocol/units.ts"
import { protocolVersions } from "../../../protocol/version.ts"

export type LockFileResource = ConfigOf<typeof lockFile>

export const lockFile = describeKind({
  keys: {
    path: required("path", filePath, "File to create."),
    content: withDefault("content", argument, "", "Text of the file.").with({ isSecret: true }),
  },
  since: protocolVersions.max,
  endsWith: "node",
  mayBeCloned: false,
  providesFiles: false,
  needsFiles: true,
  monitorInterval: millis(2_000),
  checkTime: ({ monitorTimeout }) => monitorTimeout,
  replicas: undefined,
  identities: ({ path }) => [{ path: ["path"], value: path }],
  label: ({ path }) => path,
  storage: () => "data",
  dataDirectories: () => [],
  check({ table, path }) {
    if (path?.endsWith("/")) refuse(table, "path", "found a directory, expected a file")
  },
  warnings: ({ name, path }) => (path.startsWith("/tmp/") ? [`any user can create the file of ${name}`] : []),
})
