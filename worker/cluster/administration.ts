/** Runs admin commands for credentials and node keys. */
import { never } from "../../protocol/assert.ts"
import type { WallTime } from "../../protocol/units.ts"
import { type AlertAnswer, refused } from "../alert-service/commands.ts"
import type { AdminCommand } from "../common/admin-commands.ts"
import { readClock } from "../common/clock.ts"
import { pageById } from "../common/page.ts"
import type { PlacedEvent } from "../portable/alerts/incident.ts"
import type { WitnessConfiguration } from "../portable/arbiter/configuration.ts"
import type { Changes } from "./changes.ts"
import { type Credentials, credentialsMax, describeCredential, expiryOf } from "./credentials.ts"

export interface Administered {
  readonly credentials: Credentials
  readonly changes: Changes
  readonly configuration: WitnessConfiguration
  /** Refuses documents that are signed with this public key from now on. */
  readonly revokeKey: (key: string) => void
  /** Runs `work` in one transaction, and stores the events that it returns. */
  readonly commit: (now: WallTime, work: () => readonly PlacedEvent[]) => void
}

export async function administer(command: AdminCommand, cluster: Administered): Promise<AlertAnswer> {
  const { credentials, configuration } = cluster
  switch (command.kind) {
    case "list-credentials": {
      const { page, next } = pageById(credentials.list(), command)
      return { kind: "ok", body: { credentials: page.map(describeCredential), next } }
    }
    case "list-changes":
      return { kind: "ok", body: cluster.changes.page(command) }
    case "create-credential": {
      const now = readClock()
      if (credentials.isFull(now)) return refused("limit-reached", `${credentialsMax} credentials`)
      const { name, scope, expires_in_days: days } = command.credential
      const made = await credentials.create({ name, scope, expiresAt: expiryOf(days, now) }, now)
      return { kind: "ok", body: { ...describeCredential(made.credential), credential: made.text } }
    }
    case "revoke-credential":
      return revokeCredential(command.id, cluster)
    case "revoke-node": {
      const found = configuration.nodes.find(({ node }) => node === command.node)
      if (found === undefined) return refused("unknown-node", String(command.node))
      cluster.revokeKey(found.public_key)
      return { kind: "ok", body: { node: command.node, revoked_key: found.public_key } }
    }
    default:
      return never(command)
  }
}

function revokeCredential(id: string, { credentials, commit }: Administered): AlertAnswer {
  const credential = credentials.list().find((each) => each.id === id)
  if (credential === undefined) return refused("unknown-credential", id)
  const now = readClock()
  commit(now, () => credentials.revoke(credential, now))
  return { kind: "ok", body: { revoked: id } }
}
