/** BIND as a secondary server of the zone `lab`. It follows the primary's NOTIFY, and otherwise refreshes hourly. */
import { mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { type Place, startNamed, zone } from "./bind.ts"

export async function startSecondary(place: Place, primary: string): Promise<void> {
  const { folder, address } = place
  mkdirSync(folder, { recursive: true })
  writeFileSync(
    join(folder, "named.conf"),
    `controls {};
options {
  directory "${folder}"; pid-file none; session-keyfile none;
  listen-on { ${address}; }; listen-on-v6 { none; };
  recursion no; notify no; dnssec-validation no;
};
zone "${zone}" { type secondary; primaries { ${primary}; }; };`,
  )
  await startNamed(place).ready
}
