/**
 * Keeps `pg_hba.conf` and the replication password current (SPEC PG11). A failure here is a note in the
 * status, because the database still serves its clients and a failover would not help.
 */
import { realpathSync } from "node:fs"
import { attempt, reasonOf } from "../../../../protocol/result.ts"
import { admitsExactly, entryFor, localLoginProblem, passwordStatement, withNodes } from "../admission.ts"
import type { Instance } from "../instance.ts"
import { assertEditable, editOwned, readOwned } from "../owner.ts"
import { signalServer } from "../server.ts"
import { Refused } from "../session.ts"
import { withLowerCaseNames } from "../settings.ts"
import { unheard } from "./listening.ts"

export class Housekeeping {
  readonly #instance: Instance
  /** These settings cannot change while a server runs. */
  #fixed: { readonly pid: number | undefined; readonly hba: string; readonly listening: string } | undefined
  /** The password that this process last set on the primary. */
  #given: string | undefined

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

  /** Sets the new password after a key rotation (SPEC PG5). Connected standbys stay connected. */
  async setPassword(): Promise<void> {
    const { password, notes } = this.#instance
    if (password === this.#given) return
    try {
      await this.#instance.query(passwordStatement(this.#instance.verifier))
      this.#given = password
      notes.set("password", undefined)
    } catch (cause) {
      if (!(cause instanceof Refused)) throw cause
      const text = `the agent cannot set the password of the role quorumbeat: ${cause.message.slice(0, 200)}`
      notes.set("password", { effect: "fault", text, fix: "remove the cause; the agent keeps trying" })
    }
  }

  /** Only the primary sets the password. */
  forgetPassword(): void {
    this.#given = undefined
    this.#instance.notes.set("password", undefined)
  }

  /** Throws unless a new connection works, or the server is known to refuse it on purpose. */
  async checkNewConnection(): Promise<void> {
    const session = this.#instance.connect()
    try {
      await session.query("SELECT 1")
      this.#instance.notes.set("login", undefined)
    } catch (cause) {
      const reason = await this.#whyRefused()
      if (reason === undefined) throw cause
      const text = `the agent cannot change the in-sync set, because it gets no new connection: ${reason}`
      this.#instance.notes.set("login", { effect: "fault", text })
    } finally {
      session.close()
    }
  }

  async #whyRefused(): Promise<string | undefined> {
    const [[isFull] = []] =
      await this.#instance.query(`SELECT count(*) >= current_setting('max_connections')::int
      FROM pg_stat_activity WHERE backend_type = 'client backend'`)
    if (isFull === "t") return "max_connections is reached"
    return localLoginProblem(readOwned((await this.#fixedSettings()).hba) ?? "", this.#instance.owner.name)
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
