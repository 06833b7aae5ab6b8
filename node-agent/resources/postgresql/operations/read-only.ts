/**
 * Finds `default_transaction_read_only`, or a missing library for sessions, in the files of one node (SPEC
 * PG33). The agent's own sessions override both, so a promotion would succeed, and no client could write.
 */
import { readOnly } from "../../../core/step/replica.ts"
import type { Instance } from "../instance.ts"
import { type LibraryFindings, libraryFix } from "./libraries.ts"

const name = "default_transaction_read_only"

const query = `SELECT to_json(sourcefile || ' line ' || sourceline) FROM pg_file_settings
  WHERE lower(name) = '${name}' AND applied AND setting ~* '^(on|t|y|1)'`

const fix =
  "Remove that line. If all nodes are meant to have it, put it into the key settings of the resource."

export async function checkReadOnly(instance: Instance, ofSessions: LibraryFindings): Promise<void> {
  const { notes, configured, reloads } = instance
  if (ofSessions.problem !== undefined) {
    const text = `${ofSessions.problem}, so clients cannot log in on this node`
    return notes.set(readOnly, { effect: "no-failover", text, fix: libraryFix })
  }
  const [[place] = []] = configured.isInFile(name) ? [] : await instance.query(query)
  // The server keeps the value until it reads its files again.
  if (place === undefined && notes.all.some(({ topic }) => topic === readOnly)) reloads.request()
  const text = place && `${JSON.parse(place)} sets ${name}, so clients cannot write to a primary on this node`
  notes.set(readOnly, text ? { effect: "no-failover", text, fix } : undefined)
}
