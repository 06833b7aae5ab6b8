// Stand-ins for Debian's directories. The end-to-end tests use the real ones.

import { mkdirSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { expect, it } from "vitest"
import { checkInstallation } from "../../../../node-agent/resources/postgresql/check.ts"
import { installationOf } from "../../../../node-agent/resources/postgresql/installation.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

/** A machine with these files. The path of the data is returned with the places. */
function machine(files: Readonly<Record<string, string>>) {
  const root = temporaryDirectory()
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, name)), { recursive: true })
    writeFileSync(join(root, name), text.replaceAll("ROOT", root))
  }
  const places = {
    programs: join(root, "lib"),
    system: join(root, "usr"),
    configurations: join(root, "etc"),
    logs: "/var/log/postgresql",
    units: join(root, "units"),
  }
  return { root, places }
}

const programs = { "lib/15/bin/postgres": "", "lib/17/bin/postgres": "" }
const cluster = {
  ...programs,
  "data/15/main/PG_VERSION": "15\n",
  "etc/15/other/postgresql.conf": "data_directory = '/elsewhere'\n",
  "etc/15/main/postgresql.conf":
    "# mine\ndata_directory = 'ROOT/data/15/main'\t# use data in another directory\n",
}

it.each([
  ["the version of the data", { ...programs, "data/PG_VERSION": "15\n" }, "data", "15"],
  ["the version in the path of data to come", programs, "data/15/main", "15"],
  ["the newest version for other data to come", programs, "data", "17"],
  ["none if its programs are missing", { ...programs, "data/PG_VERSION": "16\n" }, "data", undefined],
])("%s", (_, files, data, version) => {
  const { root, places } = machine(files)
  expect(installationOf({ data: join(root, data) }, places)?.version).toBe(version)
})

const unversioned = (folder: string, version: string) => ({
  [`${folder}/postgres`]: "",
  [`${folder}/pg_controldata`]: `\0pg_controldata (PostgreSQL) ${version}\0`,
})

it.each([
  ["the PGDG packages for RHEL", { "usr/pgsql-16/bin/postgres": "" }, undefined, "usr/pgsql-16/bin"],
  ["RHEL's own package", unversioned("usr/bin", "16.4"), undefined, "usr/bin"],
  ["RHEL's own package of another version", unversioned("usr/bin", "13.4"), undefined, undefined],
  ["bin_dir", { ...unversioned("opt", "16.4"), "lib/16/bin/postgres": "" }, "opt", "opt"],
  [
    "bin_dir of another version",
    { ...unversioned("opt", "17.1"), "lib/16/bin/postgres": "" },
    "opt",
    undefined,
  ],
])("the binaries of %s", (_, files, binDir, folder) => {
  const { root, places } = machine({ ...programs, ...files, "data/PG_VERSION": "16\n" })
  const found = installationOf({ data: join(root, "data"), binDir: binDir && join(root, binDir) }, places)
  expect(found?.program("psql")).toBe(folder && join(root, folder, "psql"))
})

it("finds the configuration and the log of a Debian cluster by its data", () => {
  const { root, places } = machine(cluster)
  const installation = installationOf({ data: join(root, "data/15/main") }, places)
  expect(installation).toMatchObject({
    configuration: join(root, "etc/15/main/postgresql.conf"),
    log: "/var/log/postgresql/postgresql-15-main.log",
  })
  expect(installation?.program("psql")).toBe(join(root, "lib/15/bin/psql"))
})

it("finds a Debian cluster whose data is named in an included file, as Patroni leaves it", () => {
  const { root, places } = machine({
    ...cluster,
    "etc/15/broken/postgresql.conf": "include 'postgresql.conf'\ninclude '.'\n",
    "etc/15/main/postgresql.conf": "include 'postgresql.base.conf'\ninclude_if_exists 'absent.conf'\n",
    "etc/15/main/postgresql.base.conf": cluster["etc/15/main/postgresql.conf"],
  })
  expect(installationOf({ data: join(root, "data/15/main") }, places)?.configuration).toBe(
    join(root, "etc/15/main/postgresql.conf"),
  )
})

it.each([
  ["systemd starts it as well", {}, "write manual to"],
  [
    "systemd leaves it alone",
    { "etc/15/main/start.conf": "# auto, manual or disabled\nmanual\n" },
    undefined,
  ],
  ["its programs are missing", { "data/15/main/PG_VERSION": "16\n" }, "are not installed"],
])("a machine on which %s", (_, more, problem) => {
  const { root, places } = machine({ ...cluster, ...more })
  const { problems } = checkInstallation({ data: join(root, "data/15/main") }, places)
  expect(problems).toEqual(problem === undefined ? [] : [expect.stringContaining(problem)])
})

const unit = "units/multi-user.target.wants/postgresql-15.service"
const dropIn = "units/postgresql-15.service.d/override.conf"
const [here, elsewhere] = ["Environment=PGDATA=ROOT/data/\n", "Environment=PGDATA=/elsewhere\n"]

it.each([
  [{ [unit]: here }, true],
  [{ [unit]: elsewhere }, false],
  [{ [unit]: elsewhere, [dropIn]: here }, true],
  [{ [unit]: here, [dropIn]: elsewhere }, false],
  [{ [dropIn]: here }, false],
])("with the units %j, systemd starts the server: %s", (units, isStarted) => {
  const { root, places } = machine({ ...programs, "data/PG_VERSION": "15\n", ...units })
  const { problems } = checkInstallation({ data: join(root, "data") }, places)
  expect(problems).toEqual(
    isStarted ? [expect.stringContaining("systemctl disable postgresql-15.service")] : [],
  )
})

it("a mistyped path is noticed, because no server has its data there", () => {
  const { root, places } = machine(cluster)
  const { warnings } = checkInstallation({ data: join(root, "data/15/mian") }, places)
  expect(warnings).toEqual([expect.stringContaining(`this machine has ${join(root, "data/15/main")} and`)])
})

it.each([
  ["db.service", "ExecStart=/opt/bin/pg_ctl start \\\n -D ROOT/data/15/main/", 1],
  ["db.service", "EnvironmentFile=-ROOT/variables\nExecStart=/opt/bin/postgres", 1],
  ["db.service", "ExecStart=/opt/bin/postgres -D ROOT/etc/15/main", 1],
  ["db.service", "ExecStart=/opt/bin/postgres -D ROOT/data/15/main2", 0],
  ["backup.service", "ExecStart=/bin/backup --user postgres ROOT/data/15/main", 0],
  ["postgresql@15-main.service", "ExecStart=-/usr/bin/pg_ctlcluster %i start", 1],
  ["postgresql@15-other.service", "ExecStart=-/usr/bin/pg_ctlcluster %i start", 0],
])("the enabled unit %s with %j gets %i warnings", (name, text, count) => {
  const { root, places } = machine({
    ...cluster,
    "etc/15/main/start.conf": "manual\n",
    variables: 'PGDATA="ROOT/data/15/main"\n#PGDATA=/elsewhere\n',
    [`units/default.target.wants/${name}`]: text,
  })
  const { problems, warnings } = checkInstallation({ data: join(root, "data/15/main") }, places)
  expect(problems).toEqual([])
  expect(warnings.filter((warning) => warning.endsWith(`disable ${name}`))).toHaveLength(count)
})
