/**
 * The configuration in use, in each of the agent's two processes, and the parts that are built from it (SPEC
 * H21).
 *
 * A part gets the configuration only from `derive`, which also takes the way in which the part follows a live
 * change. So no part can keep what it was given at the start.
 */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"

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

  /** For immediate use. Whatever is kept has to come from `derive`. */
  get current(): Configured {
    return this.#current
  }

  /** After `follow`, the part must be as if `create` had been given that configuration. */
  derive<Part>(create: (first: Configured) => Part, follow: (part: Part, next: Configured) => void): Part {
    const part = create(this.#current)
    this.#followers.push((next) => follow(part, next))
    return part
  }

  /** The parts follow in the order of their creation. */
  change({ config, document }: Configured): void {
    this.#current = { config, document }
    for (const follow of this.#followers) follow(this.#current)
  }
}
