/**
 * The real-time process opens and closes the port with the service's lease, so this driver only records
 * whether the resource is started. The record is a file, which the next control process finds.
 */
import { existsSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { isRenewed } from "../../host/files/lease.ts"
import { removeQuietly } from "../../host/files/replace.ts"
import { NotBegun } from "../../host/programs/outcome.ts"
import type { Driver } from "../resource.ts"
import type { PortResource } from "./description.ts"

export const portDriver: Driver<PortResource> = {
  create(config, context) {
    const record = join(context.runtimeDirectory, `${context.service}~${config.name}.port`)
    /** Once known, it does not depend on the file, which another program may remove. */
    let isStarted: boolean | undefined
    return {
      config,
      async start(right, signal) {
        const until = () => context.rightUntil(right)
        if (!(await isRenewed(until, () => signal.aborted)))
          throw new NotBegun("the right to start has expired")
        writeFileSync(record, "", { mode: 0o600 })
        isStarted = true
      },
      async stop() {
        isStarted = false
        removeQuietly(record)
      },
      async monitor() {
        isStarted ??= existsSync(record)
        return { kind: isStarted ? "running" : "stopped" }
      },
      obstacle: async () => undefined,
      precheck: async () => undefined,
    }
  },
  checkMachine: async () => ({ problems: [], warnings: [] }),
}
