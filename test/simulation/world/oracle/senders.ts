/**
 * Judges pages that several senders could send (SPEC A31, A32). It reads only what the receiver got, and who
 * could talk to whom. A sender that could have known of a node's page must repeat neither it nor its end.
 */
import type { Notification, NotifiedIncident } from "../../../../worker/portable/alerts/notification.ts"
import { describePage, type SimulatedReceiver } from "../../paging/receiver.ts"
import type { World } from "../world.ts"

/** Nodes have exchanged their pages after this many seconds together. */
const learnedAfter = 8
/** In seconds: the time to clear, the turns of the members, and the retries. */
const resolvedWithin = 180

/** What a node has delivered. */
interface Delivery {
  readonly sender: string
  readonly notification: Notification
  /** By sender: for how many seconds it could have heard of this. */
  readonly contact: Map<string, number>
  /** For how many seconds its sender has been off while the nodes that it reports as down were back. */
  orphanedFor: number
}

export class SendersOracle {
  readonly violations: string[] = []
  #pages: readonly Delivery[] = []
  #resolutions: readonly Delivery[] = []
  readonly #world: World
  readonly #receiver: SimulatedReceiver
  readonly #canAsk: (from: number, to: number) => boolean

  constructor(world: World, receiver: SimulatedReceiver, canAsk: (from: number, to: number) => boolean) {
    this.#world = world
    this.#receiver = receiver
    this.#canAsk = canAsk
    receiver.onDelivery = (sender, notification) => this.#judge(sender, notification)
  }

  /** Call once a second. */
  look(): void {
    const ids = [...this.#world.hosts.keys()]
    for (const delivery of [...this.#pages, ...this.#resolutions])
      for (const id of ids.filter((each) => !knows(`node ${each}`, delivery))) {
        const hears = ids.some((other) => knows(`node ${other}`, delivery) && this.#canAsk(id, other))
        delivery.contact.set(`node ${id}`, hears ? (delivery.contact.get(`node ${id}`) ?? 0) + 1 : 0)
      }
    for (const page of this.#pages) {
      page.orphanedFor = this.#isOrphaned(page) ? page.orphanedFor + 1 : 0
      if (page.orphanedFor === resolvedWithin)
        this.#violated("not resolved after the loss of its sender", page.notification)
    }
  }

  notePost(node: number): void {
    for (const page of this.#pages) if (knows(`node ${node}`, page)) page.contact.set("witness", learnedAfter)
  }

  #judge(sender: string, notification: Notification): void {
    const { action, repeat, dedupKey, incidents } = notification
    const hasKey = (delivery: Delivery): boolean => delivery.notification.dedupKey === dedupKey
    const isKnown = (delivery: Delivery): boolean => delivery.sender !== sender && knows(sender, delivery)
    const made = { sender, notification, contact: new Map([[sender, learnedAfter]]), orphanedFor: 0 }
    const added = sender === "witness" ? [] : [made]
    if (action === "resolve") {
      if (this.#resolutions.filter(hasKey).some(isKnown)) this.#violated(`${sender} repeats`, notification)
      // Senders that could not talk each resolve their own message.
      if (this.#pages.filter(hasKey).length === 1) this.#resolutions = [...this.#resolutions, ...added]
      this.#pages = this.#pages.filter((page) => !hasKey(page))
    } else if (action === "trigger" && repeat === 0) {
      const told = this.#pages.filter(isKnown).flatMap((page) => page.notification.incidents)
      if (incidents.every((incident) => told.some((other) => isSameNews(incident, other, sender))))
        this.#violated(`${sender} repeats`, notification)
      this.#resolutions = this.#resolutions.filter((resolution) => !hasKey(resolution))
      this.#pages = [...this.#pages, ...added]
    }
  }

  #isOrphaned(page: Delivery): boolean {
    const { config, hosts } = this.#world
    const running = [...hosts.values()].filter(({ node }) => node !== undefined)
    if (running.some(({ id }) => page.sender === `node ${id}`)) return false
    return running.some(({ id, site }) => {
      const local = config.nodes.filter((node) => node.site === site)
      const members = local.filter((node) => this.#canAsk(id, node.id)).map(({ name }) => `node ${name}`)
      const isOver = page.notification.incidents.every(
        ({ kind, subject }) => kind === "node-down" && members.includes(subject),
      )
      const isAble = knows(`node ${id}`, page) && !this.#receiver.blocked.has(`node ${id}`)
      return isOver && isAble && 2 * members.length > local.length
    })
  }

  #violated(what: string, notification: Notification): void {
    this.violations.push(`t=${this.#world.now.toFixed(0)} A31: ${what}: ${describePage(notification)}`)
  }
}

function knows(sender: string, { contact }: Delivery): boolean {
  return (contact.get(sender) ?? 0) >= learnedAfter
}

function isSameNews(incident: NotifiedIncident, told: NotifiedIncident, sender: string): boolean {
  const isSameCut = sender !== "witness" && told.kind === "witness-unreachable" && incident.site === told.site
  return (
    incident.kind === told.kind &&
    incident.severity === told.severity &&
    (isSameCut || incident.subject === told.subject)
  )
}
