/** The machine outside the cluster, from which storms come and on which a publisher runs. */
import type { Machine } from "../../../support/machines/machine.ts"
import type { Scene } from "../faults.ts"

let outside: Machine | undefined

export function outsideOf({ machines }: Scene): Machine {
  outside ??= machines.addGuest("outside")
  return outside
}
