/** The orders that the operator knows to be stored on all nodes, from the answers alone. */
import { now } from "../../support/cluster/waiting.ts"
import type { Ending } from "./terminal.ts"

const verbs: Readonly<Record<string, readonly [order: string, stands: boolean]>> = {
  "service stop": ["stop", true],
  "service start": ["stop", false],
  "node standby": ["standby", true],
  "node online": ["standby", false],
  "maintenance on": ["maintenance", true],
  "maintenance off": ["maintenance", false],
}

export class Notebook {
  /** By order and subject, for example `stop web`. `stands` is false for one that was cancelled. */
  readonly orders = new Map<string, { readonly stands: boolean; readonly at: number }>()

  /** A command is being typed. Returns the function that notes its answer. */
  note([command, action, subject = ""]: readonly string[]): (ending: Ending) => void {
    const [order, stands] = verbs[`${command} ${action}`] ?? []
    if (order === undefined || stands === undefined) {
      // A move starts a stopped service, and a change may remove the subject of any order.
      if (command === "service" && action === "move") this.orders.delete(`stop ${subject}`)
      else if (command === "config" || action === "remove") this.orders.clear()
      return () => undefined
    }
    const key = `${order} ${subject}`
    this.orders.delete(key)
    return ({ status, output }) => {
      if (status === 0 && !output.includes("not stored")) this.orders.set(key, { stands, at: now() })
    }
  }
}
