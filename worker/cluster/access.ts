/**
 * What it takes to recognize a cluster's own requests. Each cluster's object keeps a copy of it in the
 * registry, so that the Worker can turn strangers away without waking the cluster (SPEC W21). The copy admits
 * nobody: the object checks every key and credential again.
 */
import type { WallTime } from "../../protocol/units.ts"
import type { AlertTables } from "../alert-service/tables.ts"
import { waitAtMost } from "../common/background.ts"
import type { RemovedNode, WitnessConfiguration } from "../portable/arbiter/configuration.ts"
import { dayMs } from "./meter.ts"

export interface NodeKey {
  readonly node: number
  readonly key: string
}

export interface Access {
  /** The public keys of the nodes, without revoked ones. */
  readonly keys: readonly NodeKey[]
  /** The SHA-256 of each credential. */
  readonly credentials: readonly string[]
  /** Removed nodes whose keys were not revoked. They can only cause an alert (SPEC W33). */
  readonly removed?: readonly RemovedNode[] | undefined
}

export function accessOf(
  { nodes, removed_nodes: removed }: WitnessConfiguration,
  revoked: readonly string[],
  credentials: readonly string[],
): Access {
  const isValid = ({ public_key }: { readonly public_key: string }): boolean => !revoked.includes(public_key)
  return {
    keys: nodes.filter(isValid).map((node) => ({ node: node.node, key: node.public_key })),
    credentials,
    // The registry may be outside the cluster's jurisdiction, so it gets no names.
    removed: removed?.filter(isValid).map(({ name: _, ...node }) => node),
  }
}

const setting = "access_sent"
/** A slow registry must not delay a vote. */
const patienceMs = 100

export class AccessCopy {
  readonly #settings: AlertTables
  readonly #send: (access: Access) => Promise<void>
  #sent: string | undefined
  #sending: Promise<void> = Promise.resolve()

  constructor(settings: AlertTables, send: (access: Access) => Promise<void>) {
    this.#settings = settings
    this.#send = send
  }

  /**
   * Sends `access` if the registry does not have it, and once a day in case the registry was restored. After
   * a failure, the next call tries again.
   */
  keep(access: Access, now: WallTime): Promise<void> {
    const text = JSON.stringify({ ...access, day: Math.floor(now / dayMs) })
    this.#sent ??= this.#settings.setting(setting)
    if (text === this.#sent) return this.#sending
    this.#sent = text
    // One after the other, so that the newest arrives last.
    this.#sending = this.#sending.then(async () => {
      try {
        await this.#send(access)
        if (this.#sent === text) this.#settings.storeSetting(setting, text)
      } catch (error) {
        this.#sent = ""
        console.error({ message: "the registry did not take a cluster's keys", error: String(error) })
      }
    })
    return this.#sending
  }

  /** Like `keep`, but waits only briefly, and only for a call that it has started. */
  async keepInBackground(access: Access, now: WallTime): Promise<void> {
    const before = this.#sending
    const sending = this.keep(access, now)
    if (sending !== before) await waitAtMost(patienceMs, sending)
  }

  /** The next call sends the copy again, so that a registration also repairs it. */
  forget(): void {
    this.#sent = ""
  }
}
