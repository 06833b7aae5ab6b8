/**
 * Stand-ins for the programs of Pacemaker that OCF agents with roles call. They are functions of Bash, which
 * each Bash reads from the file in BASH_ENV: the folder for files at run time may forbid programs.
 */
import { join } from "node:path"
import { createRuntimeDirectory } from "../../host/files/lease.ts"
import { replaceFileNow } from "../../host/files/replace.ts"

/** The agent learns who the primary is, and that each node may become it. It has nothing to tell. */
const functions = `
function /pacemaker/cibadmin { echo "<cib/>"; }
function /pacemaker/crm_attribute { [[ " $* " != *" --query "* ]] || echo "$QUORUMBEAT_PRIMARY_ADDRESS"; }
function /pacemaker/crm_master { [[ " $* " != *" -G "* ]] || echo 1; }
function /pacemaker/crm_mon {
  test -z "$QUORUMBEAT_PRIMARY_ADDRESS" || echo "<resource id=\\"$OCF_RESOURCE_INSTANCE\\" role=\\"Promoted\\"" \\
    "active=\\"true\\" orphaned=\\"false\\" failed=\\"false\\"/>"
}
`

/** Returns the variables with which an agent finds them, and the functions in `more`. */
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
