/**
 * Real programs from Debian with their data on a mirror. The standby is their client. The primary loses its power right
 * after it has answered, and the program must have every record on the other node.
 */
import assert from "node:assert/strict"
import { blocksBelow, blocksOf } from "../../support/pages/pages.ts"
import type { Guest } from "./guest.ts"
import type { Lab } from "./lab.ts"
import { MirroredService, virtualIp } from "./service.ts"

interface Program {
  /** A command that stores a record, and succeeds once the program has answered. */
  readonly store: (record: string) => string
  /** A command that prints all records. */
  readonly list: string
  /** Starts the program without the cluster. */
  readonly startByHand: string
  readonly directories: readonly string[]
}

/** PowerDNS keeps its zones in SQLite, and syncs only if it is told to. */
export async function mirrorSqlite(lab: Lab): Promise<void> {
  const directory = "/var/lib/powerdns"
  const settings = [
    ...["launch=gsqlite3", `gsqlite3-database=${directory}/pdns.sqlite3`, "gsqlite3-pragma-synchronous=2"],
    ...["api=yes", "api-key=lab", "webserver-address=0.0.0.0", "webserver-allow-from=10.0.0.0/24"],
  ]
  await lab.onBoth((guest) =>
    guest.run("cat >/etc/powerdns/pdns.d/lab.conf; sync", { input: `${settings.join("\n")}\n` }),
  )
  const schema = "/usr/share/pdns-backend-sqlite3/schema/schema.sqlite3.sql"
  await lab.a1.run(
    `sqlite3 ${directory}/pdns.sqlite3 <${schema} && chown -R pdns: ${directory} && systemctl enable --now pdns`,
  )
  const zones = (host: string): string =>
    `curl -fsS -m 20 -H 'X-API-Key: lab' http://${host}:8081/api/v1/servers/localhost/zones`
  const zone = (name: string): string => `-d '{"name": "${name}.example.", "kind": "Native"}'`
  await lab.a1.run(`${zones("10.0.0.1")} ${zone("earlier")}`)
  const service = new MirroredService(lab, "names")
  await service.add(`--unit pdns --data ${directory} --size-mb 48`)
  await failOver(service, {
    store: (record) => `${zones(virtualIp)} ${zone(record)}`,
    list: zones(virtualIp),
    startByHand: "systemctl start pdns",
    directories: [directory],
  })
}

/** Runs the commands of the tutorial as they are written, the failover that it describes, and everyday commands. */
export async function followTutorial(lab: Lab): Promise<void> {
  // The guests have the package already, and its installation would have done this.
  await lab.onBoth((guest) => guest.run("systemctl enable --now mariadb"))
  const blocks = blocksOf("docs/tutorial/data.md")
  let printed = ""
  for (const { language, text, machines } of blocks) {
    if (language === "text")
      for (const line of text.trim().split("\n"))
        assert.ok(printed.includes(line), `no "${line}" in: ${printed}`)
    const guests = lab.guests.filter(({ name }) => machines.includes(name))
    assert.equal(guests.length > 0, language === "sh", `the block names no machine: ${text}`)
    // The first sync compares 1 GB.
    const options = { input: text, limit: 900_000 }
    printed = (await Promise.all(guests.map((guest) => guest.run('bash -ec "$(cat)"', options)))).join("\n")
  }
  const service = new MirroredService(lab, "shop")
  const primary = await service.settled()
  const setUp = [
    "CREATE DATABASE shop; CREATE TABLE shop.orders (name TEXT); INSERT INTO shop.orders VALUES ('earlier')",
    "CREATE USER shop IDENTIFIED BY 'lab'; GRANT ALL ON shop.* TO shop",
  ]
  await primary.run(`mariadb -e "${setUp.join("; ")}"`)
  const query = (sql: string): string =>
    `mariadb -h 10.0.0.52 --connect-timeout 10 -u shop -plab shop -e "${sql}"`
  await failOver(service, {
    store: (record) => query(`INSERT INTO orders VALUES ('${record}')`),
    list: query("SELECT name FROM orders"),
    startByHand: "systemctl start mariadb",
    directories: ["/var/lib/mysql"],
  })
  const add = blocks.find(({ text }) => text.startsWith("quorumbeat service add"))?.text ?? "false"
  for (const command of [add, "quorumbeat rehearse --yes", "quorumbeat service restart shop"]) {
    await lab.a1.run(command, { limit: 900_000 })
    await service.settled()
  }
  const last = await service.settled()
  // The guests have no newer package, so the installed one runs its scripts again.
  const [upgrade] = blocksBelow("docs/how-to/set-up/mirrored-directories.md", "## Upgrade the program")
  const reconfigure = "dpkg-reconfigure -f noninteractive mariadb-server"
  await lab.other(last).run(upgrade?.text.replace("apt-get -y upgrade", reconfigure) ?? "false")
  await lab.healthy()
  await last.run("quorumbeat service remove shop --yes", { limit: 900_000 })
  await last.run("systemctl start mariadb && mariadb -e 'SELECT name FROM shop.orders' | grep record1c")
}

const stack = {
  "compose.yaml": `services:
  web:
    image: localhost/tiny
    command: httpd -f -p 80 -h /site
    restart: unless-stopped
    stop_signal: SIGKILL
    ports: ["8080:80"]
    volumes: ["pages:/pages", "./uploads:/uploads", "./site:/site:ro"]
volumes:
  pages:
`,
  // A record counts only if both the volume and the bind mount have it.
  "site/cgi-bin/wiki": `#!/bin/sh -e
for file in /pages/all /uploads/all; do echo "$QUERY_STRING" >>$file; sync $file \${file%/*}; done
printf 'Content-Type: text/plain\\r\\n\\r\\n'
grep -xFf /uploads/all /pages/all
`,
}

/** The stack runs on a1 before it is added. */
export async function mirrorCompose(lab: Lab, engine: "docker" | "podman"): Promise<void> {
  await lab.onBoth(async (guest) => {
    for (const [name, input] of Object.entries(stack))
      await guest.run(`install -D /dev/stdin /srv/wiki/${name}`, { input })
    if (engine === "docker") await guest.run("systemctl enable --now docker")
  })
  // Two imports would give two different images.
  const image = await lab.a1.run(
    `${engine} import /lab/tiny.tar localhost/tiny >/dev/null 2>&1 && ${engine} save localhost/tiny | base64`,
    { isQuiet: true },
  )
  await lab.a2.run(`base64 -d | ${engine} load && sync`, { input: image })
  const up = `cd /srv/wiki && ${engine === "docker" ? "docker compose" : "podman-compose"} up -d`
  const wiki = (host: string, record = ""): string =>
    `curl -fsS -m 20 'http://${host}:8080/cgi-bin/wiki?${record}'`
  await lab.a1.run(`mkdir /srv/wiki/uploads && ${up} && sync`)
  await lab.a2.until("reaches the stack", wiki(lab.a1.address, "earlier"))
  const service = new MirroredService(lab, "wiki")
  await service.add("--compose /srv/wiki/compose.yaml --size-mb 48")
  const volume = await lab.a1.run(`${engine} volume inspect --format '{{.Mountpoint}}' wiki_pages`)
  await failOver(service, {
    store: (record) => wiki(virtualIp, record),
    list: wiki(virtualIp),
    startByHand: `${up}; ${wiki("127.0.0.1", "beside")}`,
    directories: [volume, "/srv/wiki/uploads"],
  })
}

/** The program has the record `earlier` already. */
async function failOver(service: MirroredService, program: Program): Promise<void> {
  const { lab } = service
  const primary = await service.settled()
  const standby = lab.other(primary)
  const records = ["earlier"]
  const write = async (client: Guest): Promise<void> => {
    const list = await client.until("reads the records", program.list)
    for (const record of records) assert.ok(list.includes(record), `the record ${record} is lost: ${list}`)
    const added = ["a", "b", "c"].map((letter) => `record${records.length}${letter}`)
    await client.run(added.map(program.store).join(" && "))
    records.push(...added)
  }
  await write(standby)
  await primary.cutPower()
  await write(standby)
  await primary.boot()
  const next = await service.settled()
  await service.compareImages(next)
  const idle = lab.other(next)
  await idle.attempt(program.startByHand)
  assert.equal(
    await idle.run(`find ${program.directories.join(" ")} -mindepth 1`),
    "",
    "files beside the mirror",
  )
  await write(idle)
}
