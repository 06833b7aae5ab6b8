/** The registry's row with the account's usage (`account.ts`). Only the free plan needs it. */
import type { WallTime } from "../../../protocol/units.ts"
import type { Plan } from "../../common/plan.ts"
import { Counter } from "../../storage/counters.ts"
import type { Tables } from "../../storage/schema.ts"
import type { CountedSql } from "../../storage/sql.ts"
import type { Meter } from "../meter.ts"
import {
  type Account,
  accountAt,
  budgetOfAccount,
  describeAccount,
  type Shortage,
  type ShownAccount,
  shortageOf,
  showAccount,
  withMeters,
} from "./account.ts"
import type { Budget } from "./budget.ts"

export class AccountStore {
  readonly #tables: Tables
  readonly #stored: Counter<Account>
  readonly #plan: () => Plan

  constructor(tables: Tables, sql: CountedSql, plan: () => Plan) {
    this.#tables = tables
    this.#stored = new Counter(sql, "account")
    this.#plan = plan
  }

  /** Returns whether the meters have brought the account to a level at which all clusters shed. */
  note(meters: Readonly<Record<string, Meter>>, now: WallTime): boolean {
    if (this.#plan() !== "free") return false
    const before = this.#read(now)
    const after = withMeters(before, meters, now)
    this.#stored.store(after)
    const level = budgetOfAccount(after, now)?.level ?? "shares"
    return level !== "shares" && level !== budgetOfAccount(before, now)?.level
  }

  /** What the cron trigger brings to each cluster. */
  outlook(now: WallTime): { shortage?: Shortage | undefined; budget?: Budget | undefined } {
    if (this.#plan() !== "free") return {}
    const account = this.#read(now)
    return { shortage: shortageOf(account, now), budget: budgetOfAccount(account, now) }
  }

  shown(now: WallTime): ShownAccount | undefined {
    return this.#plan() === "free" ? showAccount(this.#read(now), now) : undefined
  }

  /** As JSON. */
  describe(now: WallTime): string {
    return JSON.stringify(describeAccount(this.#read(now), this.#plan(), now))
  }

  #read(now: WallTime): Account {
    return accountAt(this.#tables.exist() ? this.#stored.read() : undefined, now)
  }
}
