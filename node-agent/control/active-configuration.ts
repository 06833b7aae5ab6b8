/**
 * The active configuration in each of the agent's two processes, and the components that are built from it
 * (SPEC H21).
 *
 * A component gets the configuration only through `derive`, which also requires a handler for live changes.
 * So no component can keep a stale configuration.
 */
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"

export interface Configured {
  /** It may come from the durable record instead of the file. */
  readonly config: ClusterConfig
  /** The document of `config`, with the text of its file. */
  readonly document: string
}

export class ActiveConfiguration {
  #current: Configured
  readonly #followers: ((next: Configured) => void)[] = []

  constructor({ config, document }: Configured) {
    this.#current = { config, document }
  }

  /** For immediate use. Anything that is stored must come from `derive`. */
  get current(): Configured {
    return this.#current
  }

  /** After `follow`, the component must be in the same state as if `create` had got that configuration. */
  derive<Part>(create: (first: Configured) => Part, follow: (part: Part, next: Configured) => void): Part {
    const part = create(this.#current)
    this.#followers.push((next) => follow(part, next))
    return part
  }

  /** Updates the components in the order of their creation. */
  change({ config, document }: Configured): void {
    this.#current = { config, document }
    for (const follow of this.#followers) follow(this.#current)
  }
}
