/** The health checks of the world's machines (SPEC CK). Mirrors control/checks/. */
import { isSameData } from "../../../protocol/canonical.ts"
import type { CheckConfig } from "../../../protocol/configuration/cluster.ts"
import { checksOn, noRuns, type Tally, withRun } from "../../core/service/checks/runs.ts"
import type { Environment } from "../environment.ts"
import type { Host } from "../machine.ts"

/** Duration in ms of a run that does not hang. */
const runTime = 10

/** Calls `run` after `delay` ms, unless the host's control process has exited by then. */
type ByControl = (host: Host, delay: number, run: () => void) => void

/** Compared by identity, so that the runs of a replaced loop end. */
interface Loop {
  readonly check: CheckConfig
}

export class WorldChecks {
  /** By `node:check`. Every other run succeeds. */
  readonly troubles = new Map<string, "fails" | "hangs">()
  readonly #loops = new Map<Host, readonly Loop[]>()
  readonly #around: Environment
  readonly #byControl: ByControl

  constructor(around: Environment, byControl: ByControl) {
    this.#around = around
    this.#byControl = byControl
  }

  /** A new control process knows nothing of earlier runs. */
  start(host: Host): void {
    this.#loops.delete(host)
    this.configure(host)
  }

  configure(host: Host): void {
    const before = this.#loops.get(host) ?? []
    const loops = checksOn(host.config, host.id).map(
      (check) => before.find((each) => isSameData(each.check, check)) ?? { check },
    )
    this.#loops.set(host, loops)
    for (const loop of loops) if (!before.includes(loop)) this.#run(host, loop, noRuns)
  }

  #run(host: Host, loop: Loop, before: Tally): void {
    const { check } = loop
    const trouble = this.troubles.get(`${host.id}:${check.name}`)
    const duration = trouble === "hangs" ? check.timeout : this.#around.varied(runTime)
    this.#byControl(host, duration, () => {
      if (!this.#loops.get(host)?.includes(loop)) return
      const tally = withRun(before, trouble === undefined, check)
      const { passes } = tally
      if (passes !== undefined && passes !== before.passes) {
        const output = passes ? "" : `it ${trouble}`
        this.#around.tell(host, { kind: "check-ran", check: check.name, passes, output })
      }
      this.#byControl(host, Math.max(0, check.interval - duration), () => this.#run(host, loop, tally))
    })
  }
}
