/** SPEC SU11: which files are data. Whole units are in the e2e tests `service-add` and `debian-units`. */
import { closeSync, mkdirSync, openSync, realpathSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { placeOf, writtenFiles } from "../../../node-agent/resources/systemd/data/files.ts"
import { unaccepted } from "../../../node-agent/resources/systemd/data/local-data.ts"
import {
  isWithin,
  mayBeData,
  mountPointOf,
  sharedMounts,
} from "../../../node-agent/resources/systemd/data/paths.ts"
import { containerPidsOf, volumesOf } from "../../../node-agent/resources/systemd/data/volumes.ts"
import { temporaryDirectory } from "../control/fixtures.ts"

it("[SU11] logs, caches and pid files are not data", () => {
  const data = ["/srv/blog/posts.db", "/var/lib/catalog", "/var/lib/mysql/ib_logfile0", "/var/lib/nginx-ui"]
  const others = [
    "/var/log/a",
    "/opt/a/access_log",
    "/opt/a/a.log.1",
    "/opt/a/a.pid",
    "/srv/a/.cache/b",
    "/run/a",
    "/var/tmp/a",
    "socket:[1]",
  ]
  expect([...data, ...others].filter(mayBeData)).toEqual(data)
})

it("[SU11] only a file that is open for writing, and still has its name, counts", async () => {
  const directory = realpathSync(temporaryDirectory())
  const at = (name: string) => join(directory, name)
  writeFileSync(at("read"), "")
  mkdirSync(at("folder"))
  const open = [
    openSync(at("read"), "r"),
    openSync(at("folder"), "r"),
    openSync(at("kept"), "a"),
    openSync(at("gone"), "w"),
  ]
  rmSync(at("gone"))
  const found = await writtenFiles(process.pid, (path) => isWithin(path, directory))
  for (const descriptor of open) closeSync(descriptor)
  expect(found).toEqual([at("kept")])
})

it("accepting a place accepts nothing of its neighbours", () => {
  expect(["/var/lib/misc/leases", "/srv/a/b"].map(placeOf)).toEqual(["/var/lib/misc/leases", "/srv/a"])
  expect(unaccepted(["/srv/a", "/srv/a/b", "/srv/ab"], ["/srv/a/"])).toEqual(["/srv/ab"])
})

it("[SU11] network file systems, DRBD and mount units are recognized", async () => {
  const table = join(temporaryDirectory(), "mounts")
  writeFileSync(
    table,
    "nas:/a / nfs4 rw\nnas:/b /my\\040files nfs4 rw\n/dev/drbd0 /srv ext4 rw\n/dev/sda /var xfs rw\n",
  )
  expect(await sharedMounts(table)).toEqual(["/my files", "/srv"])
  expect(mountPointOf("srv-my\\x2ddata.mount")).toBe("/srv/my-data")
})

const container = (name: string, Labels: object | null = null) => ({
  Name: `/${name}`,
  Config: { Image: `${name}:1`, Labels },
  Mounts: [
    { Source: `/volumes/${name}`, Destination: "/data", RW: true },
    { Source: "/volumes/settings", Destination: "/etc/a", RW: false },
    { Source: "/volumes/journal", Destination: "/var/log/a", RW: true },
  ],
})
const containers = [
  container("plain"),
  container("stack", {
    "com.docker.compose.project.working_dir": "/srv/stack",
    "com.docker.compose.project.config_files": "compose.yml",
  }),
]

it.each([
  ["docker run --name plain other", "", ["/volumes/plain"]],
  ["docker run plain:1", "", ["/volumes/plain"]],
  ["docker run --name other plain:1", "", []],
  ["/usr/bin/podman-compose up", "/srv/stack", ["/volumes/stack"]],
  ["docker compose -f /srv/stack/compose.yml up", "", ["/volumes/stack"]],
  ["docker compose up", "/srv/other", []],
  ["server plain", "/srv/stack", []],
])("[SU11] `%s` in `%s` has the volumes %j of a mock engine", async (line, directory, volumes) => {
  const engine = async (...words: readonly string[]) =>
    words[1] === "ps" ? "1\n2\n" : JSON.stringify(containers)
  expect(await volumesOf({ unit: "a.service", words: line.split(" "), directory, pids: [] }, engine)).toEqual(
    volumes,
  )
})

it.each([
  ["docker start -a web", [1]],
  ["docker run --name web --volumes-from lldpd nginx", [1]],
  ["docker run nginx", [1]],
  ["docker run debian", []],
  ["docker exec lldpd true", []],
])("[GB2] `%s` starts the containers %j", async (line, pids) => {
  const containers = Object.entries({ old: "nginx", web: "nginx", lldpd: "debian", job: "debian" }).map(
    ([name, Image], Pid) => ({ Name: `/${name}`, State: { Pid }, Config: { Image } }),
  )
  const run = async (...words: readonly string[]) => (words[1] === "ps" ? "1" : JSON.stringify(containers))
  const traces = { unit: "a.service", words: line.split(" "), directory: "/", pids: [] }
  expect(await containerPidsOf(traces, run)).toEqual(pids)
})
