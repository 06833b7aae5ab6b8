/**
 * Finds a line of `pg_hba.conf` that lets a copy of a standby stream without the password (SPEC PG32.5).
 *
 * The agent does not reject other addresses itself, because a real standby may come from one through NAT.
 */
import { isIP } from "node:net"
import { role } from "../admission.ts"
import type { Instance } from "../instance.ts"
import { literal } from "../session.ts"

const topic = "trusted-copies"
const fix = "Change trust to scram-sha-256 in that line, or limit the line to other roles."

/** Also on a standby, whose file applies after a failover. */
export async function checkTrustedCopies(instance: Instance): Promise<void> {
  const { notes, reloads } = instance
  const text = await trustingLine(instance)
  // The server keeps the line until it reads its files again.
  if (text === undefined && notes.all.some((note) => note.topic === topic)) reloads.request()
  notes.set(topic, text === undefined ? undefined : { effect: "fault", text, fix })
}

export async function trustWarnings(instance: Instance): Promise<readonly string[]> {
  const text = await trustingLine(instance)
  return text === undefined ? [] : [`${text}. ${fix}`]
}

async function trustingLine(instance: Instance): Promise<string | undefined> {
  // Parsing may look up the names of RADIUS servers, which must not hold up the checks.
  const session = instance.connect()
  const [[place] = []] = await session
    .query(queryFor(instance.options.network.addresses()))
    .finally(() => session.close())
  if (place === undefined) return undefined
  return `${JSON.parse(place)} allows replication without a password, so a copy of a standby could confirm writes that the real standby lacks`
}

/**
 * A line is harmless if an earlier one takes all its connections, as the agent's lines do for the nodes. So
 * is one for this machine only, because a copy connects to a node's address, and never to the loopback.
 */
function queryFor(nodes: readonly string[]): string {
  const addresses = nodes.filter((address) => isIP(address) !== 0 && !address.includes("%")).join(",")
  return `WITH rules AS (
    SELECT ordinality, type, address, auth_method, line_number, to_jsonb(r) ->> 'file_name' AS file,
      CASE WHEN netmask IS NOT NULL THEN inet_merge(split_part(address, '%', 1)::inet & netmask::inet,
        split_part(address, '%', 1)::inet | ~ netmask::inet) END AS network
    FROM pg_hba_file_rules() WITH ORDINALITY r
    WHERE type LIKE 'host%' AND 'replication' = ANY (database) AND EXISTS (SELECT FROM unnest(user_name) name
      WHERE CASE left(name, 1)
        WHEN '/' THEN '${role}' ~ substr(name, 2)
        WHEN '+' THEN pg_has_role(to_regrole('${role}'), to_regrole(quote_ident(substr(name, 2))), 'MEMBER')
        ELSE name IN ('all', '${role}') END))
  SELECT to_json(coalesce(file, current_setting('hba_file')) || ' line ' || line_number) FROM rules own
  WHERE auth_method = 'trust' AND address NOT IN ('localhost', 'samehost')
    AND (network <<= ANY ('{127.0.0.0/8,::1}'::inet[] || ${literal(`{${addresses}}`)}::inet[])) IS NOT TRUE
    AND NOT EXISTS (SELECT FROM rules earlier
      WHERE earlier.ordinality < own.ordinality AND earlier.type IN ('host', own.type)
        AND (earlier.address = 'all' OR coalesce(earlier.network >>= own.network, earlier.address = own.address)))
  ORDER BY ordinality LIMIT 1`
}
