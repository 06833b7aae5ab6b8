/**
 * Stubs for the Pacemaker commands that promotable OCF agents call. They are Bash functions, loaded through
 * BASH_ENV, because the runtime directory may be mounted noexec.
 */
import { join } from "node:path"
import { createRuntimeDirectory } from "../../host/files/lease.ts"
import { replaceFileNow } from "../../host/files/replace.ts"

/** The stubs tell the agent which node is primary and that any node may be promoted. Updates are ignored. */
const functions = `
function /pacemaker/cibadmin { echo "<cib/>"; }
function /pacemaker/crm_attribute { [[ " $* " != *" --query "* ]] || echo "$QUORUMBEAT_PRIMARY_ADDRESS"; }
function /pacemaker/crm_master { [[ " $* " != *" -G "* ]] || echo 1; }
function /pacemaker/crm_mon {
  test -z "$QUORUMBEAT_PRIMARY_ADDRESS" || echo "<resource id=\\"$OCF_RESOURCE_INSTANCE\\" role=\\"Promoted\\"" \\
    "active=\\"true\\" orphaned=\\"false\\" failed=\\"false\\"/>"
}
`

/** Writes the stubs and the functions in `more`. Returns the variables through which an agent finds them. */
export function createStandIns(
  runtimeDirectory: string,
  instance: string,
  more: string,
): Readonly<Record<string, string>> {
  const path = join(runtimeDirectory, `${instance}.bash`)
  createRuntimeDirectory(runtimeDirectory)
  replaceFileNow(path, `${functions}${more}`, { mode: 0o600, survives: "nothing" })
  return { HA_SBIN_DIR: "/pacemaker", SHELL: "/bin/bash", QUORUMBEAT_STAND_INS: path }
}
