/** Sessions and programs of the soak that use a machine's server through its Unix socket. */
import { asOwner, ownerOf } from "../../../node-agent/resources/postgresql/owner.ts"
import { optionsOf, Session } from "../../../node-agent/resources/postgresql/session.ts"
import type { Machine } from "../../support/machines/machine.ts"
import { clientSettings } from "../../support/postgresql/connection.ts"
import { port } from "../../support/postgresql/quorumbeat.ts"
import { programs } from "../../support/postgresql/version.ts"

export const postgres = ownerOf("/")

/** The command line of one of PostgreSQL's programs, unaffected by the defaults that the soak draws. */
export function program(name: string, ...parameters: readonly string[]): readonly string[] {
  const environment = ["env", "--chdir=/", `PGOPTIONS=${optionsOf(clientSettings)}`]
  return asOwner(postgres, [...environment, `${programs}/${name}`, ...parameters])
}

/** The connection string of a machine's server, or of the server whose socket is in this directory. */
export function target(server: Machine | string): string {
  const host = typeof server === "string" ? server : server.folder("sockets")
  return `host=${host} port=${port} dbname=postgres application_name=client`
}

export const open = (server: Machine | string): Session =>
  new Session({ program: program("psql"), target: target(server) })

/** The first column of the rows. */
export async function ask(server: Machine | string, statement: string): Promise<readonly string[]> {
  const session = open(server)
  const rows = await session.query(statement).finally(() => session.close())
  return rows.map(([value = ""]) => value)
}
