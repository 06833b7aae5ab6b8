/**
 * Keeps `pg_hba.conf` and the replication role current (SPEC PG11). A failure here is a note in the
 * status, because the database still serves its clients and a failover would not help.
 */
import { realpathSync } from "node:fs"
import { attempt, reasonOf } from "../../../../protocol/result.ts"
import { admitsExactly, entryFor, epochSettings, role, withNodes } from "../admission.ts"
import type { Instance } from "../instance.ts"
import { assertEditable, editOwned, readOwned } from "../owner.ts"
import { signalServer } from "../server.ts"
import { localTransaction, Refused } from "../session.ts"
import { withLowerCaseNames } from "../settings.ts"
import { epochOf } from "../standby/timelines.ts"
import { unheard } from "./listening.ts"
import { type Repair, repairsOf, roleQuery } from "./replication-role.ts"

export class Housekeeping {
  readonly #instance: Instance
  /** These settings cannot change while a server runs. */
  #fixed: { readonly pid: number | undefined; readonly hba: string; readonly listening: string } | undefined

  constructor(instance: Instance) {
    this.#instance = instance
  }

  /** Updates `pg_hba.conf` to admit the configured nodes. Throws only if the server does not answer. */
  async admitNodes(): Promise<void> {
    const { data, owner, notes, options } = this.#instance
    const { hba: file } = await this.#fixedSettings()
    const addresses = options.network.addresses()
    try {
      const text = readOwned(file) ?? ""
      if (withNodes(text, addresses) !== text && !isKeptByOperator(this.#instance, file)) {
        assertEditable(owner, realpathSync(file))
        editOwned(owner, realpathSync(file), (current) => withNodes(current, addresses), 0o640)
        signalServer(data, "SIGHUP")
      }
      notes.set("pg-hba", undefined)
    } catch (cause) {
      const text = `the agent cannot update the nodes' entries in pg_hba.conf: ${reasonOf(cause)}`
      notes.set("pg-hba", { effect: "fault", text, fix: hbaAdvice(this.#instance) })
    }
  }

  /**
   * On an open primary: repairs the role, including the epoch in its settings, and sets the new password
   * after a key rotation (SPEC PG5, PG28). Connected standbys stay connected.
   */
  async keepRole(): Promise<void> {
    const history = this.#instance.wal.history()
    const epoch = epochOf(this.#instance, history, "0")
    // Release 0.2.0 has the epoch only in the database.
    const marks = epoch === "0" ? {} : epochSettings(epoch, history.at(-1)?.timeline ?? 1)
    for (const what of await this.#repairRole(marks))
      this.#instance.options.printed(`set ${what} of the role ${role}`)
  }

  /** Before the first write of a promotion. That needs only the role itself, so other failures are notes. */
  async provideRole(): Promise<void> {
    await this.#repairRole({})
  }

  /** Returns what it has repaired. Commits locally, because a standby may need the repair to connect. */
  async #repairRole(marks: Readonly<Record<string, string>>): Promise<readonly string[]> {
    const instance = this.#instance
    const { version, verifier, notes } = instance
    const repaired: string[] = []
    let text: string | undefined
    const repair = async ({ what, statements }: Repair): Promise<void> => {
      try {
        await instance.query(localTransaction(statements))
        repaired.push(what)
      } catch (cause) {
        if (!(cause instanceof Refused)) throw cause
        text ??= `the agent cannot set ${what} of the role ${role}: ${cause.message.slice(0, 200)}`
      }
    }
    let rows = await instance.query(roleQuery)
    if (rows.length === 0) {
      await repair({ what: "the definition", statements: [`CREATE ROLE ${role}`] })
      rows = await instance.query(roleQuery)
    }
    for (const each of repairsOf(rows, { version, verifier, marks })) await repair(each)
    const fix = "remove the cause; the agent keeps trying"
    notes.set("password", text === undefined ? undefined : { effect: "fault", text, fix })
    return repaired
  }

  /** Only the primary repairs the role. */
  forgetRole(): void {
    this.#instance.notes.set("password", undefined)
  }

  /**
   * Returns why the server needs a restart to be reachable: it was started by hand, or a link has changed.
   * A value in the key `settings` is the operator's decision.
   */
  async checkListening(role: "primary" | "replica"): Promise<string | undefined> {
    const { config, network } = this.#instance.options
    if ("listen_addresses" in withLowerCaseNames(config.settings)) return undefined
    const { addresses, unused = [] } = network.needs()
    const used = addresses.filter((address) => !unused.includes(address))
    const missing = unheard((await this.#fixedSettings()).listening, used)
    const text = missing.length === 0 ? undefined : `listen_addresses lacks ${missing.join(" and ")}`
    const fix = "move the service, which restarts this server"
    const isNoted = text !== undefined && role === "primary"
    this.#instance.notes.set("listening", isNoted ? { effect: "fault", text, fix } : undefined)
    return text
  }

  async #fixedSettings(): Promise<{ readonly hba: string; readonly listening: string }> {
    const { pid } = this.#instance
    if (this.#fixed === undefined || this.#fixed.pid !== pid) {
      const [[hba = "", listening = ""] = []] = await this.#instance.query(
        "SELECT current_setting('hba_file'), current_setting('listen_addresses')",
      )
      this.#fixed = { pid, hba, listening }
    }
    return this.#fixed
  }
}

/** Why the nodes could not be admitted through this `pg_hba.conf`. Changes nothing. */
export function hbaProblem(instance: Instance, file: string): string | undefined {
  const reason = whyNotEditable(instance, file)
  if (reason === undefined || isKeptByOperator(instance, file)) return undefined
  return `the agent cannot add the nodes to pg_hba.conf: ${reason}; ${hbaAdvice(instance)}`
}

/** Configuration management may own the file, if it writes the same entries. */
function isKeptByOperator(instance: Instance, file: string): boolean {
  const addresses = instance.options.network.addresses()
  return whyNotEditable(instance, file) !== undefined && admitsExactly(readOwned(file) ?? "", addresses)
}

function whyNotEditable({ owner }: Instance, file: string): string | undefined {
  return attempt(() => assertEditable(owner, realpathSync(file)))
}

function hbaAdvice({ owner, options }: Instance): string {
  const example = entryFor(options.network.addresses()[0] ?? "ADDRESS")
  return `give the file and its directory to ${owner.name}, or begin it with a line like "${example}" for each address of each node`
}
