/**
 * All pages of this node. Most receivers are paged from here only while the witness is away. A mail relay is
 * always paged from here, so relays have a pager of their own.
 */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import type { DirectProblems } from "../../paging/listing.ts"
import { isRelay, type Receiver } from "../../paging/page.ts"
import { merged, type SharedPage } from "../../paging/shared/pages.ts"
import type { FailingReceiver } from "../../status/report/answer.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { DirectPages, type DirectPagesOptions } from "../direct-pages.ts"
import type { TestAttempt } from "./requests.ts"

export class NodePages extends DirectPages {
  readonly #relays: DirectPages

  constructor(options: DirectPagesOptions) {
    const { file: _, added = () => [], ...common } = options
    super({ ...options, added: filtered(added, (receiver) => !isRelay(receiver)) })
    this.#relays = new DirectPages({ ...common, added: filtered(added, isRelay), isForRelays: true })
    this.#relays.onShared = () => this.onShared()
  }

  override configure(config: ClusterConfig): void {
    super.configure(config)
    this.#relays.configure(config)
  }

  override see(status: NodeStatus, problems?: DirectProblems): void {
    super.see(status, problems)
    this.#relays.see(status, problems)
  }

  override get shared(): readonly SharedPage[] {
    const { shared } = this.#relays
    return shared.length === 0 ? super.shared : merged(super.shared, shared)
  }

  /** A page that has arrived before its receiver is known to both pagers. */
  override merge(pages: readonly SharedPage[]): void {
    super.merge(pages.filter((page) => this.knows(page) || !this.#relays.knows(page)))
    this.#relays.merge(pages.filter((page) => this.#relays.knows(page)))
  }

  override get failing(): readonly FailingReceiver[] {
    return [...super.failing, ...this.#relays.failing]
  }

  override get canPage(): boolean {
    return super.canPage || this.#relays.canPage
  }

  override get isPaging(): boolean {
    return super.isPaging || this.#relays.isPaging
  }

  override testNamed(name: string, node: string): readonly Promise<readonly TestAttempt[]>[] {
    return [...super.testNamed(name, node), ...this.#relays.testNamed(name, node)]
  }

  override close(): void {
    super.close()
    this.#relays.close()
  }
}

/** Returns the same array until the receivers change. */
function filtered(
  all: () => readonly Receiver[],
  isWanted: (receiver: Receiver) => boolean,
): () => readonly Receiver[] {
  let source: readonly Receiver[] = []
  let wanted = source
  return () => {
    if (all() !== source) wanted = all().filter(isWanted)
    source = all()
    return wanted
  }
}
