/** What the tables of an agent that has exited keep closed, and how to close it again (SPEC GB6). */
import { transports } from "../../../../protocol/configuration/ports.ts"
import type { NetlinkSocket } from "../netlink.ts"
import { batch, type Table } from "./messages.ts"
import { type Gated, gateTables, leftRules, leftTable, startingRules, startingTables } from "./rules.ts"
import { addressesOf, fingerprintOf, generationOf, hasRules, keysOf } from "./tables.ts"

export interface ClosedGate extends Gated {
  /** `left`: an address passes while this host has it (SPEC G4.2). `closed`: it never passes. */
  readonly kind: "left" | "closed"
  /** Of the intact tables. Missing in the record for a boot, and in records of releases before 0.5.0. */
  readonly fingerprint?: string | undefined
}

const tablesOf = { left: [[leftTable]], closed: [gateTables, startingTables] } as const

/** Ignores leases, because nothing renews them. Throws `NativeFailure`. */
export function readClosedGate(socket: NetlinkSocket): ClosedGate {
  const closed = read(socket, "closed")
  const gate = entriesOf(closed).length > 0 ? closed : read(socket, "left")
  return { ...gate, fingerprint: fingerprintOf(socket, tablesOf[gate.kind].flat()) }
}

/**
 * Rewrites the tables unless they are intact, and returns the fingerprint for the next call. Throws
 * `NativeFailure`, with no change, if the ruleset is no longer at `generation`.
 */
export function restoreClosedGate(
  socket: NetlinkSocket,
  gate: ClosedGate,
  generation: number,
): { readonly isRepaired: boolean; readonly fingerprint: string } {
  const tables = tablesOf[gate.kind].flat()
  const present = new Set(entriesOf(read(socket, gate.kind)))
  const found = fingerprintOf(socket, tables)
  if (found === (gate.fingerprint ?? found) && entriesOf(gate).every((entry) => present.has(entry)))
    return { isRepaired: false, fingerprint: found }
  socket.request(batch(gate.kind === "left" ? leftRules(gate) : startingRules(gate), generation))
  const written = fingerprintOf(socket, tables)
  // A further transaction may have damaged the new tables, so the next call must write them again.
  return { isRepaired: true, fingerprint: generationOf(socket) === generation + 1 ? written : "unknown" }
}

export function entriesOf({ addresses, ports, servicePorts }: Gated): readonly string[] {
  const named = servicePorts.map(({ port, protocol }) => `${port}/${protocol}`)
  return [...addresses, ...ports.map(String), ...named]
}

function read(socket: NetlinkSocket, kind: ClosedGate["kind"]): ClosedGate {
  // `nft flush table` deletes the rules and keeps the sets.
  const tables = tablesOf[kind].filter((group) => group.every((table) => hasRules(socket, table)))
  const all = <T>(of: (table: Table) => readonly T[]) => [...new Set(tables.flatMap(([inet]) => of(inet)))]
  const portsOf = (table: Table, set: string) =>
    keysOf(socket, table, set).map((key) => Buffer.from(key).readUInt16BE())
  return {
    kind,
    addresses: all((table) => addressesOf(socket, table, "gated")),
    nodes: all((table) => addressesOf(socket, table, "nodes")),
    ports: all((table) =>
      portsOf(table, "gatedports").filter((port) => !portsOf(table, "replicas").includes(port)),
    ),
    servicePorts: transports.flatMap((protocol) =>
      all((table) => portsOf(table, `gated${protocol}`)).map((port) => ({ port, protocol })),
    ),
  }
}
