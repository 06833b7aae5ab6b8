/** Directories that follow their service: DRBD mirrors an image file between two nodes (SPEC MD). */
import { type ConfigOf, describeKind } from "../../../protocol/configuration/kind.ts"
import { list, optional, refuse, required } from "../../../protocol/configuration/schema.ts"
import { dataPath, integer, pattern, plainName } from "../../../protocol/configuration/values.ts"
import { millis } from "../../../protocol/units.ts"

export type DirectoryResource = ConfigOf<typeof directory>

/** Where `service add` puts the images of a service. */
export const imagesParent = "/var/lib/quorumbeat-mirrors"

/** In MB. DRBD's metadata is made for the largest size, so that growing moves nothing. */
export const imageSizes = { min: 32, max: 1_000_000 }

/** Each node runs one lookup a minute for each owner. */
export const ownersMax = 32

const owner = pattern(
  /^(user|group):[^:\p{Cc}]{1,256}:\d{1,10}$/u,
  "user:NAME:NUMBER or group:NAME:NUMBER, for example user:mysql:105",
)

/** The machine or the agent needs these on both nodes. */
const systemPaths = [
  ...["/etc/quorumbeat", "/etc/drbd.d", "/etc/systemd", "/var/lib/quorumbeat", "/var/lib/drbd"],
  ...["/var/lib/dpkg", "/var/log/journal", "/usr/bin", "/usr/sbin", "/usr/lib", "/bin", "/sbin", "/lib"],
  ...["/boot", "/dev", "/proc", "/run", "/sys", "/var/run"],
]

/** Whether one of the two directories is the other, or contains it. */
export function overlap(one: string, other: string): boolean {
  const [first, second] = [`${one.replace(/\/$/, "")}/`, `${other.replace(/\/$/, "")}/`]
  return first.startsWith(second) || second.startsWith(first)
}

/** Why this directory cannot be mirrored, as far as its name shows. */
export function pathProblem(path: string, images = imagesParent): string | undefined {
  if (/\/\/|\/\.\.?(\/|$)|.\/$|[\t\n]/.test(path)) return `${path} is not written as a plain absolute path`
  if (overlap(path, images)) return `${path} overlaps ${images}, where the mirror keeps its images`
  const needed = systemPaths.find((each) => overlap(path, each))
  return needed && `${path} overlaps ${needed}, which each node needs for itself`
}

export const directory = describeKind({
  keys: {
    paths: required(
      "paths",
      list("directories", { min: 1, max: 32 }, () => dataPath),
      "Directories whose contents follow the service. Each is a bind mount from the image.",
    ),
    images: required(
      "images",
      dataPath,
      "Directory for the image and DRBD's metadata. It must be on ext4, and is used by this resource only.",
    ),
    size: required(
      "size_mb",
      integer(imageSizes.min, imageSizes.max),
      "Size of the image. It can be raised while the service runs, but never lowered.",
    ).with({ liveSince: 6 }),
    port: required("port", integer(1_024, 65_535), "TCP port of the mirror, on each node's first link."),
    minor: required("minor", integer(0, 1_048_575), "Number of the device `/dev/drbdN`."),
    source: optional(
      "source",
      plainName,
      "Node whose files are copied into the image at the first start.",
      "the only node that has files",
    ).with({ liveSince: 6 }),
    owners: optional(
      "owners",
      list("users and groups", { min: 1, max: ownersMax }, () => owner),
      "Owners of the files, such as `user:mysql:105` or `group:mysql:112`. A node that has other numbers reports it.",
      "nothing is compared",
    ).with({ liveSince: 6 }),
  },
  since: 6,
  // An old primary acknowledges no write to the mirror, but its programs may do other things.
  endsWith: "node",
  mayBeCloned: false,
  providesFiles: true,
  needsFiles: true,
  // A check spawns no process, and a failed disk brings it forward.
  monitorInterval: millis(3_000),
  checkTime: ({ monitorTimeout }) => monitorTimeout,
  replicas: {
    isRequired: true,
    ownKeys: [],
    condition: undefined,
    canBlockWrites: false,
    isSynchronous: () => true,
    offsetText: String,
    isDisk: () => true,
    otherSites: () => ({ kind: "unsupported", reason: "a directory is mirrored within one site only" }),
  },
  identities: ({ paths = [], images, port, minor }) => [
    ...paths.map((value, index) => ({ path: ["paths", index], value })),
    { path: ["images"], value: images },
    { path: ["port"], value: port === undefined ? undefined : `tcp/${port}` },
    { path: ["minor"], value: minor === undefined ? undefined : `/dev/drbd${minor}` },
  ],
  peerPort: ({ port }) => port,
  label: ({ paths }) => `mirror of ${paths[0]}${paths.length > 1 ? ` and ${paths.length - 1} more` : ""}`,
  storage: () => "none",
  dataDirectories: ({ images }) => [images],
  check({ table: own, paths = [], images }, { table, isReplicated, siteCount, nodeCount }) {
    const known = paths.filter((path) => path !== undefined)
    for (const [index, path] of known.entries()) {
      const outer = known.slice(0, index).find((other) => other !== path && overlap(path, other))
      const problem = pathProblem(path, images) ?? (outer && `${path} overlaps ${outer}`)
      if (problem !== undefined) refuse(own, "paths", `${problem} [C16]`)
    }
    if (!isReplicated) return
    if (siteCount > 1)
      refuse(table, "replicas", `found true with ${siteCount} sites, expected a ticket of one site [C16]`)
    if (nodeCount > 2)
      refuse(table, "nodes", `found ${nodeCount}, expected 2, because a mirror has two copies [C16]`)
  },
  warnings: ({ source }, nodes) => [
    ...(nodes.length > 1 ? [] : ["the service has only one node, so there is one copy of its data"]),
    ...(source === undefined || nodes.some(({ name }) => name === source)
      ? []
      : [
          `source names ${source}, which is not a node of the service. After the first start, remove the key`,
        ]),
  ],
})
