/** Bookkeeping that must outlive the object's memory, as JSON by name. No lease or alert depends on it. */
import type { CountedSql } from "./sql.ts"

export class Counter<Value> {
  readonly #sql: CountedSql
  readonly #name: string

  constructor(sql: CountedSql, name: string) {
    this.#sql = sql
    this.#name = name
  }

  read(): Value | undefined {
    return this.#sql.documents<Value>("SELECT text FROM counters WHERE name = ?", this.#name)[0]
  }

  store(value: Value): void {
    const replace = "INSERT OR REPLACE INTO counters (name, text) VALUES (?, ?)"
    this.#sql.run(replace, this.#name, JSON.stringify(value))
  }

  remove(): void {
    this.#sql.run("DELETE FROM counters WHERE name = ?", this.#name)
  }
}
