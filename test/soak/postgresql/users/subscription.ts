/**
 * The database subscribes to a publisher outside the cluster. With PostgreSQL's defaults it confirms rows that no
 * standby has, so the status must name the statement that corrects this. After that statement, failovers lose no row.
 */
import { appendFileSync, chownSync, mkdtempSync, rmSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { run } from "../../../support/cluster/child.ts"
import { waitFor } from "../../../support/cluster/waiting.ts"
import { port } from "../../../support/postgresql/quorumbeat.ts"
import { throttle } from "../disk-faults.ts"
import { type Fault, primaryOf, type Scene } from "../faults.ts"
import { failOver, limit, onPrimary, replacePrimary, steadyPrimary } from "../operator.ts"
import { ask, postgres, program } from "../sessions.ts"
import { outsideOf } from "./outside.ts"

const table = "orders (id serial PRIMARY KEY, note text)"
/** 8 MB in 40 transactions, for which a throttled standby needs 4 s. */
const burst = `DO $$ BEGIN FOR batch IN 1..40 LOOP
  INSERT INTO orders (note) SELECT repeat('x', 1000) FROM generate_series(1, 200); COMMIT;
END LOOP; END $$`
/** Time in ms from the burst to the power failure. By then the primary has rows that its standbys lack. */
const lead = 1_500
/** The slot is free again soon after the subscriber has lost power. */
const publisherSettings = {
  wal_level: "logical",
  wal_sender_timeout: "10s",
  shared_buffers: "16MB",
  fsync: "off",
}

/** A transaction, so that it can be repeated. The slot goes with the publisher. */
const unsubscribe = `DO $$ BEGIN
  IF EXISTS (SELECT FROM pg_subscription WHERE subname = 'shop') THEN
    ALTER SUBSCRIPTION shop DISABLE; ALTER SUBSCRIPTION shop SET (slot_name = NONE); DROP SUBSCRIPTION shop;
  END IF;
  DROP TABLE IF EXISTS orders; DROP ROLE IF EXISTS subscriber;
END $$`

export const subscriptionFaults: Readonly<Record<string, Fault>> = {
  subscription: (scene) =>
    withPublisher(scene, async (publisher) => {
      await steadyPrimary(scene)
      await subscribe(scene)
      await assertAllRows(scene, publisher)
      const statement = await correction(scene)
      await onPrimary(scene, statement)
      await waitFor(
        { what: "the status no longer names the subscription", limit, interval: 500 },
        async () => ((await warnings(scene))?.length === 0 ? true : undefined),
      )
      await scene.database.inSync(limit)
      const primary = await primaryOf(scene)
      const unthrottle = throttle(scene, primary)
      await ask(publisher, burst)
      await sleep(lead)
      const first = await failOver(scene, primary)
      unthrottle()
      await assertAllRows(scene, publisher)
      const second = await replacePrimary(scene)
      const rows = await assertAllRows(scene, publisher)
      await onPrimary(scene, unsubscribe)
      return `${statement}; all ${rows} rows after ${first} and ${second}`
    }),
}

/** `work` gets the directory of the publisher's socket. */
async function withPublisher(scene: Scene, work: (publisher: string) => Promise<string>): Promise<string> {
  const outside = outsideOf(scene)
  const folder = mkdtempSync(outside.folder("data-"))
  chownSync(folder, postgres.user, postgres.group)
  await run(program("initdb", "--no-sync", "--auth=trust", "--encoding=UTF8", "--no-locale", folder))
  appendFileSync(join(folder, "pg_hba.conf"), "host all all 10.98.0.0/16 trust\n")
  const settings = {
    ...publisherSettings,
    port,
    listen_addresses: outside.address,
    unix_socket_directories: folder,
  }
  const options = Object.entries(settings).map(([name, value]) => `--${name}=${value}`)
  const server = outside.startOnNetwork("publisher", program("postgres", "-D", folder, ...options))
  try {
    const timeouts = { what: "the publisher starts", limit, interval: 500, instead: () => server.lastWords() }
    await waitFor(timeouts, () => ask(folder, "SELECT 1").catch(() => undefined))
    await ask(folder, `CREATE TABLE ${table}`)
    await ask(folder, "CREATE PUBLICATION shop FOR TABLE orders")
    await ask(folder, "SELECT pg_create_logical_replication_slot('shop', 'pgoutput')")
    return await work(folder)
  } finally {
    server.signal("SIGQUIT")
    await server.ended
    rmSync(folder, { recursive: true, force: true })
  }
}

/** The subscription has an owner of its own, because its worker would get the drawn defaults of the role postgres. */
async function subscribe(scene: Scene): Promise<void> {
  const source = `host=${outsideOf(scene).address} port=${port} user=postgres dbname=postgres`
  await onPrimary(
    scene,
    unsubscribe,
    "CREATE ROLE subscriber SUPERUSER LOGIN",
    "SET ROLE subscriber",
    `CREATE TABLE ${table}`,
    `CREATE SUBSCRIPTION shop CONNECTION '${source}' PUBLICATION shop WITH (create_slot = false, copy_data = false)`,
  )
}

/** What the status says about the subscription, as a problem. `undefined`: no status names a primary. */
async function warnings({ database }: Scene): Promise<readonly string[] | undefined> {
  return (await database.shown())?.replicas
    ?.flatMap(({ notes = [] }) => notes)
    .filter(({ effect, text }) => effect !== "info" && /subscription.*\bshop\b/i.test(text))
    .map(({ text, fix = "" }) => `${text}; ${fix}`)
}

async function correction(scene: Scene): Promise<string> {
  let shown = ""
  const what = "the status names the subscription and the statement that corrects it"
  return await waitFor(
    { what, limit, interval: 500, instead: () => shown || "it names neither" },
    async () => {
      shown = (await warnings(scene))?.join("; ") ?? ""
      return /ALTER SUBSCRIPTION [^;]*?\)/.exec(shown)?.[0]
    },
  )
}

/** Rows arrive in order, so whatever is missing once a new row has arrived is lost. Returns their number. */
async function assertAllRows(scene: Scene, publisher: string): Promise<number> {
  const [last] = await ask(publisher, "INSERT INTO orders (note) VALUES ('last') RETURNING id")
  const [published] = await ask(publisher, "SELECT count(*) FROM orders")
  const count = `SELECT count(*) FROM orders HAVING max(id) = ${last}`
  const received = await waitFor(
    { what: "the subscription catches up", limit, interval: 500 },
    async () => (await onPrimary(scene, count))[0],
  )
  if (received !== published) throw new Error(`the subscriber has ${received} of ${published} rows`)
  return Number(received)
}
