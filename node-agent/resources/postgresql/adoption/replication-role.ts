/**
 * Compares the replication role with what standbys need, and gives the statements that repair it (SPEC PG28).
 * Pure.
 *
 * The role is an ordinary object of the database. A restored `pg_dumpall` of another cluster replaces its
 * password and its epoch, and a script that hardens the database takes its rights.
 */
import { role } from "../admission.ts"
import { database, privilegedSettings } from "../login.ts"
import { literal, type Rows } from "../session.ts"

/** What standbys and `pg_rewind` use on the primary. Most of it is open to all roles by default. */
const functions = [
  "pg_ls_dir(text, boolean, boolean)",
  "pg_stat_file(text, boolean)",
  "pg_read_binary_file(text)",
  "pg_read_binary_file(text, bigint, bigint, boolean)",
  "pg_control_checkpoint()",
  "pg_show_all_settings()",
]
const tables = ["pg_settings", "pg_tablespace", "pg_replication_slots", "pg_stat_archiver"]

const arrayOf = (names: readonly string[]): string => `ARRAY[${names.map(literal).join(", ")}]`

/** Returns no row if the role is missing. JSON keeps any name on one line. */
export const roleQuery = `SELECT jsonb_build_object(
  'verifier', rolpassword,
  'canLogIn', rolcanlogin AND rolreplication AND rolinherit AND rolconnlimit < 0
    AND coalesce(rolvaliduntil, 'infinity') = 'infinity',
  'settings', ARRAY(SELECT unnest(setconfig) FROM pg_db_role_setting WHERE setrole = r.oid AND setdatabase = 0),
  'overrides', ARRAY(SELECT split_part(unnest(setconfig), '=', 1) FROM pg_db_role_setting
    WHERE setrole = r.oid AND setdatabase = d.oid),
  'memberships', ARRAY(SELECT rolname FROM pg_authid g
    WHERE rolname = 'pg_checkpoint' AND NOT pg_has_role(r.oid, g.oid, 'MEMBER')),
  'rights', CASE WHEN current_database() = d.datname THEN
    ARRAY(SELECT 'CONNECT ON DATABASE ${database}'
        WHERE NOT EXISTS (SELECT FROM aclexplode(d.datacl) WHERE grantee = r.oid AND privilege_type = 'CONNECT')
      UNION ALL SELECT 'USAGE ON SCHEMA pg_catalog' WHERE NOT has_schema_privilege(r.oid, 'pg_catalog', 'USAGE')
      UNION ALL SELECT 'EXECUTE ON FUNCTION ' || each FROM unnest(${arrayOf(functions)}) each
        WHERE NOT has_function_privilege(r.oid, each, 'EXECUTE')
      UNION ALL SELECT 'SELECT ON ' || each FROM unnest(${arrayOf(tables)}) each
        WHERE NOT has_table_privilege(r.oid, each, 'SELECT')) ELSE '{}' END,
  'triggers', ARRAY(SELECT ARRAY[quote_ident(evtname),
    CASE evtenabled WHEN 'A' THEN 'ALWAYS' WHEN 'R' THEN 'REPLICA' ELSE '' END]
    FROM pg_event_trigger WHERE evtenabled <> 'D'))
  FROM pg_authid r LEFT JOIN pg_database d ON datname = '${database}' WHERE rolname = '${role}'`

interface FoundRole {
  readonly verifier: string | null
  readonly canLogIn: boolean
  /** Each as `name=value`. */
  readonly settings: readonly string[]
  /** The names of its settings for the database. They override the others. */
  readonly overrides: readonly string[]
  /** The memberships and rights that it lacks. */
  readonly memberships: readonly string[]
  readonly rights: readonly string[]
  /** The event triggers of the database, each with the word that follows ENABLE. */
  readonly triggers: readonly (readonly [string, string])[]
}

export interface WantedRole {
  readonly version: number
  readonly verifier: string
  /** The settings that hold the epoch. A promotion leaves them out, because it writes them itself. */
  readonly marks: Readonly<Record<string, string>>
}

/** One transaction. `what` completes "set ... of the role". */
export interface Repair {
  readonly what: string
  readonly statements: readonly string[]
}

/** `rows` is the result of `roleQuery`. Returns nothing if all is well, or if there is no role. */
export function repairsOf(rows: Rows, { version, verifier, marks }: WantedRole): readonly Repair[] {
  const [[json] = []] = rows
  if (json === undefined) return []
  const found: FoundRole = JSON.parse(json)
  const alter = `ALTER ROLE ${role}`
  const settings = { ...privilegedSettings(version), ...marks }
  const repairs = {
    "the password": found.verifier === verifier ? [] : [`${alter} PASSWORD ${literal(verifier)}`],
    "the attributes": found.canLogIn
      ? []
      : [`${alter} LOGIN REPLICATION INHERIT CONNECTION LIMIT -1 VALID UNTIL 'infinity'`],
    "the settings": [
      ...Object.entries(settings)
        .filter(([name, value]) => !found.settings.includes(`${name}=${value}`))
        .map(([name, value]) => `${alter} SET ${name} = ${literal(value)}`),
      ...found.overrides
        .filter((name) => name in settings)
        .map((name) => `${alter} IN DATABASE ${database} RESET ${name}`),
    ],
    "the memberships": found.memberships.map((name) => `GRANT ${name} TO ${role}`),
    "the rights": found.rights.length === 0 ? [] : grants(found),
  }
  return Object.entries(repairs).flatMap(([what, statements]) =>
    statements.length === 0 ? [] : [{ what, statements }],
  )
}

/**
 * `GRANT` is the only statement of the agent that fires event triggers, and before version 17 no setting
 * turns all of them off. No other transaction sees them disabled.
 */
function grants({ rights, triggers }: FoundRole): readonly string[] {
  return [
    ...triggers.map(([name]) => `ALTER EVENT TRIGGER ${name} DISABLE`),
    ...rights.map((right) => `GRANT ${right} TO ${role}`),
    ...triggers.map(([name, when]) => `ALTER EVENT TRIGGER ${name} ENABLE ${when}`),
  ]
}
