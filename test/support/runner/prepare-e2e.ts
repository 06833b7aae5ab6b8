/**
 * Vitest calls this before the first of the slow end-to-end tests. It fills the caches that they read, because they have no
 * network themselves, and builds the program once for all test files. It installs nothing.
 */
import { fetchKernel, fetchPackages, isKernelThere } from "../../vm/image.ts"
import { builtProgram, createWorkplace } from "../cluster/workplace.ts"
import { fetchDaemons } from "../containers/daemon-packages.ts"
import { fetchHeartbeat } from "../migration/heartbeat-pair.ts"
import { missingFor } from "../needs.ts"
import { completeNpmCache } from "./npm-cache.ts"

export async function setup(): Promise<void> {
  if (missingFor("watchdog").length === 0 && !isKernelThere()) fetchKernel()
  // Installed, it would start libvirt at this machine's next boot.
  if (missingFor("recipes").length === 0) fetchPackages("libvirt-daemon-system", ["libvirt-daemon-system"])
  if (missingFor("debian-units").length === 0) fetchDaemons()
  if (missingFor("like-heartbeat").length === 0) fetchHeartbeat()
  completeNpmCache()
  process.env[builtProgram] = (await createWorkplace("program")).program
}
