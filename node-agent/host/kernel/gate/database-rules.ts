/**
 * The rules that close a database's port, on all of this host's addresses, while the database may be a
 * primary (SPEC G9). Cluster nodes and local processes can always reach it, because replication uses it.
 */
import { first, last, versions } from "./address-rules.ts"
import { changeByOperand, onCommand } from "./commands.ts"
import * as nft from "./expressions.ts"
import { chain, dynamicSet, set, type Table, types } from "./messages.ts"

/**
 * Who may use a database's port, besides nodes and local processes. `replica`: everyone. `primary`: everyone
 * while the lease is valid. `closed`: no one, while the database is neither or is being promoted.
 */
export type PortUse = "replica" | "closed" | "primary"

/** Drops traffic from other machines to this host's closed ports, and this host's replies. */
export function databaseRules(table: Table, mode: "leased" | "closed"): nft.Encoded {
  const rules = (server: nft.End, client: nft.End, device: "iif" | "oif") => {
    const port = nft.port("tcp", server)
    const acceptOpen = [
      nft.rule(port, nft.isIn("replicas"), nft.accept),
      nft.rule(port, nft.isIn("primaries"), port, nft.verdictMap("leasedports")),
    ]
    const isForeign = (version: 4 | 6) =>
      nft.rule(nft.isNotLoopback(device), nft.address(version, client), nft.isNotIn(`nodes${version}`))
    return [
      ...(mode === "leased" ? acceptOpen : []),
      ...versions.map((version) => nft.rule(port, nft.isIn("gatedports"), isForeign(version), nft.drop)),
    ]
  }
  return [
    set(table, "gatedports", types.port),
    ...(mode === "leased" ? ["replicas", "primaries"] : []).map((name) =>
      dynamicSet(table, name, types.port),
    ),
    ...versions.map((version) => set(table, `nodes${version}`, types[version])),
    ...chain(table, "requests", rules("daddr", "saddr", "iif"), ["input", first]),
    ...chain(table, "answers", rules("saddr", "daddr", "oif"), ["output", last]),
  ]
}

/** Each `PortUse` is a command, with the port as its operand. */
export function databaseCommands(table: Table): readonly nft.Encoded[] {
  const change = (how: "add" | "delete", name: string) => changeByOperand(table, { type: "port" }, how, name)
  return [
    onCommand(table, "replica", change("add", "replicas"), change("delete", "primaries"), nft.drop),
    onCommand(table, "primary", change("add", "primaries"), change("delete", "replicas"), nft.drop),
    onCommand(table, "closed", change("delete", "replicas"), change("delete", "primaries"), nft.drop),
  ]
}
