/**
 * Finds `default_transaction_read_only` in the files of one node (SPEC PG33). The agent's own sessions
 * override it, so a promotion would succeed, and every client's write would fail.
 */
import { readOnly } from "../../../core/step/replica.ts"
import type { Instance } from "../instance.ts"

const name = "default_transaction_read_only"

const query = `SELECT to_json(sourcefile || ' line ' || sourceline) FROM pg_file_settings
  WHERE lower(name) = '${name}' AND applied AND setting ~* '^(on|t|y|1)'`

const fix =
  "Remove that line. If all nodes are meant to have it, put it into the key settings of the resource."

export async function checkReadOnly(instance: Instance): Promise<void> {
  const { notes, configured, reloads } = instance
  const [[place] = []] = configured.isInFile(name) ? [] : await instance.query(query)
  // The server keeps the value until it reads its files again.
  if (place === undefined && notes.all.some(({ topic }) => topic === readOnly)) reloads.request()
  const text = place && `${JSON.parse(place)} sets ${name}, so clients cannot write to a primary on this node`
  notes.set(readOnly, text ? { effect: "no-failover", text, fix } : undefined)
}
