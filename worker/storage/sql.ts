/** The object's SQLite database with counts of rows read and written, because the free plan limits both. */
export type Row = Record<string, SqlStorageValue>

export interface RowCounts {
  readonly rowsRead: number
  readonly rowsWritten: number
}

export class CountedSql {
  readonly #sql: SqlStorage
  #rowsRead = 0
  #rowsWritten = 0

  constructor(sql: SqlStorage) {
    this.#sql = sql
  }

  /** Runs a statement that writes, and returns the number of rows that count towards the quota. */
  run(query: string, ...bindings: readonly SqlStorageValue[]): number {
    const { rowsRead, rowsWritten } = this.#sql.exec(query, ...bindings)
    this.#rowsRead += rowsRead
    this.#rowsWritten += rowsWritten
    return rowsWritten
  }

  rows(query: string, ...bindings: readonly (string | number | null)[]): readonly Row[] {
    const cursor = this.#sql.exec(query, ...bindings)
    const rows = cursor.toArray()
    this.#rowsRead += cursor.rowsRead
    return rows
  }

  /** The column `text` of each row, parsed as JSON. */
  documents<Value>(query: string, ...bindings: readonly (string | number)[]): readonly Value[] {
    return this.rows(query, ...bindings).map(({ text }) => JSON.parse(String(text)))
  }

  /** Rows read since the last `takeCounts`. */
  get rowsRead(): number {
    return this.#rowsRead
  }

  /** Rows written since the last `takeCounts`. */
  get rowsWritten(): number {
    return this.#rowsWritten
  }

  /** The counts since the last call. */
  takeCounts(): RowCounts {
    const counts = { rowsRead: this.#rowsRead, rowsWritten: this.#rowsWritten }
    this.#rowsRead = 0
    this.#rowsWritten = 0
    return counts
  }
}
