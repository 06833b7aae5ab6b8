/** The containers of a Compose file, run by Docker or podman (SPEC CT). */
import { type ConfigOf, describeKind } from "../../../protocol/configuration/kind.ts"
import { oneOf, optional, required } from "../../../protocol/configuration/schema.ts"
import { filePath, pattern } from "../../../protocol/configuration/values.ts"
import { millis } from "../../../protocol/units.ts"

export type ComposeResource = ConfigOf<typeof compose>

export const engineNames = ["docker", "podman"] as const
export type EngineName = (typeof engineNames)[number]

export const projectShape = /^[a-z0-9][a-z0-9_-]{0,99}$/

export const compose = describeKind({
  keys: {
    file: required("file", filePath, "Compose file. It must be the same on every node, and not be mirrored."),
    engine: required("engine", oneOf(...engineNames), "Container engine, which runs as root."),
    project: required(
      "project",
      pattern(projectShape, "a name of a-z, 0-9, _ and -, for example wiki"),
      "Name of the Compose project. The agent stops and removes all containers of this project.",
    ),
    digest: optional(
      "digest",
      pattern(/^[0-9a-f]{16}$/, "16 hexadecimal digits, as quorumbeat service add writes them"),
      "Checksum of the stack's files and images, written by `service add`. A node that has others reports it.",
      "nothing is compared",
    ).with({ liveSince: 6 }),
  },
  since: 6,
  endsWith: "node",
  mayBeCloned: false,
  providesFiles: false,
  needsFiles: true,
  // A check spawns no process unless a container has started or ended, or its health is due (SPEC CT10).
  monitorInterval: millis(2_000),
  checkTime: ({ monitorTimeout }) => monitorTimeout,
  replicas: undefined,
  identities: ({ project }) => [{ path: ["project"], value: project }],
  label: ({ project }) => `containers of ${project}`,
  storage: () => "none",
  dataDirectories: () => [],
  check: () => undefined,
  warnings: () => [],
})
