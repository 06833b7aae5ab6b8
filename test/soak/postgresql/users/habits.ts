/**
 * What users do in a database, and what must not disturb the agents. Each habit lasts through a change of the
 * primary, until all machines are in sync again.
 */
import { randomBytes } from "node:crypto"
import { writeFileSync } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"
import { literal } from "../../../../node-agent/resources/postgresql/session.ts"
import { commandLine, run } from "../../../support/cluster/child.ts"
import { waitFor } from "../../../support/cluster/waiting.ts"
import { serverProcesses } from "../../../support/postgresql/machines.ts"
import { version } from "../data.ts"
import { between, type Fault, pick, replicaOf, type Scene, seconds } from "../faults.ts"
import { limit, onPrimary, replacePrimary, steadyPrimary, withPrimary } from "../operator.ts"
import { ask, open, program, target } from "../sessions.ts"
import { primaryStays } from "./staying.ts"

/** The defaults of a database or a role. The soak's own sessions override them, or do not depend on them. */
const hostileDefaults: Readonly<Record<string, string>> = {
  default_transaction_read_only: "on",
  default_transaction_isolation: "serializable",
  statement_timeout: "1ms",
  lock_timeout: "1ms",
  idle_session_timeout: "1ms",
  idle_in_transaction_session_timeout: "1ms",
  search_path: "nowhere",
  standard_conforming_strings: "off",
  exit_on_error: "on",
  client_encoding: "LATIN1",
  datestyle: "SQL, DMY",
  quote_all_identifiers: "on",
}

const hasLoginTriggers = version >= 17

export const habitFaults: Readonly<Record<string, Fault>> = {
  /** An audit trigger, whose function names its table without a schema. */
  async "ddl-trigger"(scene) {
    await steadyPrimary(scene)
    const firing = pick(scene, ["ENABLE", "ENABLE ALWAYS"])
    await createAudit(scene, "ddl_command_end", firing)
    await assertAudited(scene, "GRANT SELECT ON audit TO PUBLIC")
    const words = await replacePrimary(scene)
    await dropAudit(scene)
    return `${firing}, ${words}`
  },
  ...(hasLoginTriggers && { "login-trigger": loginTrigger }),
  async "hostile-settings"(scene) {
    await steadyPrimary(scene)
    // The role postgres has defaults of its own for the whole run, so it gets these only in the database.
    const objects = ["DATABASE postgres", "ROLE postgres IN DATABASE postgres", "ROLE quorumbeat"]
    const alter = (change: (name: string, value: string) => string): readonly string[] =>
      objects.flatMap((object) =>
        Object.entries(hostileDefaults).map(([name, value]) => `ALTER ${object} ${change(name, value)}`),
      )
    const set = alter((name, value) => `SET ${name} = ${literal(value)}`)
    await onPrimary(
      scene,
      "BEGIN",
      ...set,
      "ALTER ROLE postgres IN DATABASE postgres SET role = web",
      "COMMIT",
    )
    const words = await replacePrimary(scene)
    const reset = alter((name) => `RESET ${name}`)
    await onPrimary(scene, "BEGIN", ...reset, "ALTER ROLE postgres IN DATABASE postgres RESET role", "COMMIT")
    return words
  },
  /** An open transaction ends with the primary. The locks of a prepared one are on its successor too. */
  async "held-locks"(scene) {
    const primary = await steadyPrimary(scene)
    await onPrimary(scene, "CREATE TABLE IF NOT EXISTS locked ()")
    const prepared = "SELECT gid FROM pg_prepared_xacts"
    await withPrimary(scene, "a prepared transaction", async (machine) => {
      if ((await ask(machine, prepared)).length === 0)
        await ask(machine, "BEGIN; LOCK locked; PREPARE TRANSACTION 'forgotten'")
    })
    const session = open(primary)
    await session.query("BEGIN")
    await session.query("LOCK pg_authid, pg_auth_members, pg_db_role_setting, pg_proc IN EXCLUSIVE MODE")
    await session.query("LOCK pg_subscription IN ACCESS EXCLUSIVE MODE")
    const time = between(scene, 12_000, 16_000)
    await primaryStays(scene, primary, time)
    const words = await replacePrimary(scene)
    session.close()
    if ((await onPrimary(scene, prepared)).length === 0) throw new Error("the prepared transaction is lost")
    await withPrimary(scene, "the end of the prepared transaction", async (machine) => {
      if ((await onPrimary(scene, prepared)).length > 0) await ask(machine, "ROLLBACK PREPARED 'forgotten'")
    })
    return `on ${primary.name} for ${seconds(time)}, then ${words}`
  },
  /** The dump has another password and epoch for the agents' role. A standby needs the password after a reboot. */
  async "dump-restored"(scene) {
    const { cluster } = scene.database
    await steadyPrimary(scene)
    const epoch = pick(scene, ["0.0.1.1", "9000.0.9000.1"])
    await withPrimary(scene, "the restore of a dump", async (primary) => {
      const file = primary.folder("dump.sql")
      writeFileSync(
        file,
        ofOtherCluster(await run(program("pg_dumpall", "--roles-only", "-d", target(primary))), epoch),
      )
      await run(program("psql", "--no-psqlrc", "--set=ON_ERROR_STOP=1", "--file", file, target(primary)))
    })
    const { name } = await replicaOf(scene)
    await cluster.turnOff(name)
    await sleep(between(scene, 0, 3_000))
    await cluster.turnOn(name)
    // The status may be older than the reboot, but only a server that has logged in receives WAL.
    await waitFor({ what: `${name} streams again`, limit, interval: 500 }, () =>
      serverProcesses(scene.machines.of(name)).find((pid) =>
        /walreceiver +streaming/.test(commandLine(pid).join(" ")),
      ),
    )
    return `with the epoch ${epoch}, a reboot of ${name}, ${await replacePrimary(scene)}`
  },
}

/** It writes at each login, so on a standby it refuses all of them, and on a primary they wait for the standbys. */
async function loginTrigger(scene: Scene): Promise<string> {
  await steadyPrimary(scene)
  await createAudit(scene, "login", "ENABLE ALWAYS")
  await assertAudited(scene, "\\connect -reuse-previous=on application_name=user\nSELECT")
  const words = await replacePrimary(scene)
  await dropAudit(scene)
  return words
}

/** The soak's own clients log in without an entry, because they also connect to standbys. */
async function createAudit(scene: Scene, event: string, firing: string): Promise<void> {
  await onPrimary(
    scene,
    "BEGIN",
    "CREATE TABLE IF NOT EXISTS audit (tag text)",
    `CREATE OR REPLACE FUNCTION audit() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER AS $$ BEGIN
      IF tg_event <> 'login' OR current_setting('application_name') <> 'client' THEN
        INSERT INTO audit VALUES (tg_tag);
      END IF;
    END $$`,
    "DROP EVENT TRIGGER IF EXISTS audit",
    `CREATE EVENT TRIGGER audit ON ${event} EXECUTE FUNCTION audit()`,
    `ALTER EVENT TRIGGER audit ${firing}`,
    "DELETE FROM audit",
    "COMMIT",
  )
}

/** Shows that the trigger works in an ordinary session. */
async function assertAudited(scene: Scene, statement: string): Promise<void> {
  const entries = await onPrimary(scene, statement, "SELECT tag FROM audit")
  if (entries.length === 0) throw new Error("the trigger did not fire")
}

async function dropAudit(scene: Scene): Promise<void> {
  await onPrimary(scene, "DROP EVENT TRIGGER IF EXISTS audit")
}

/** The roles exist already, and the restore stops at any error. */
function ofOtherCluster(dump: string, epoch: string): string {
  const [salt, stored, server] = [16, 32, 32].map((bytes) => randomBytes(bytes).toString("base64"))
  const verifier = `SCRAM-SHA-256$4096:${salt}$${stored}:${server}`
  const password = /^(ALTER ROLE quorumbeat WITH .*PASSWORD ')[^']+/m
  const epochs = /^(ALTER ROLE quorumbeat SET "quorumbeat\.(?:epoch|timeline)" TO ')[^'/]+/gm
  if (!password.test(dump) || dump.match(epochs) === null)
    throw new Error("the dump lacks the password or the epoch of the role quorumbeat")
  return `${dump}\n`
    .replace(/^CREATE ROLE .*\n/gm, "")
    .replace(password, (_, before) => `${before}${verifier}`)
    .replace(epochs, (_, before) => `${before}${epoch}`)
}
