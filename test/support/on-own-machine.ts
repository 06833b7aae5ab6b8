/**
 * `node test/support/on-own-machine.ts PROGRAM...`: runs a program of this repository with networks, processes and shared
 * memory of its own, like each end-to-end test. Nothing is left behind, however it exits.
 */
import { mayCreateNamespaces } from "./needs.ts"
import { runOnOwnMachine } from "./runner/own-machine.ts"

if (!mayCreateNamespaces()) {
  process.stderr.write("needs root, or a container with CAP_SYS_ADMIN\n")
  process.exit(2)
}
process.exit(runOnOwnMachine(process.argv.slice(2)))
