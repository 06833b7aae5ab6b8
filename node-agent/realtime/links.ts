/** All links of a node. The networks are numbered first, followed by the serial lines and disks. */
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import type { NodeId } from "../../protocol/units.ts"
import { fifoFlags, ownProgram } from "../control/start.ts"
import type { LinkId } from "../core/step/events.ts"
import { Udp, type UdpOptions } from "../host/datagrams/udp.ts"
import type { HostEffect } from "../host/kernel/clock.ts"
import type { RealtimeReport } from "../host/kernel/realtime.ts"
import { SpareLinks, spawnSpareLink } from "../host/spares/spare-links.ts"

export interface LinksOptions extends UdpOptions {
  readonly scheduling: "auto" | "none"
  readonly realtime: RealtimeReport
  readonly replaced: (link: number, slot: number) => void
}

export class Links {
  readonly udp: Udp
  readonly spares: SpareLinks
  readonly #self: NodeId
  #networks: number

  constructor(options: LinksOptions) {
    const { config, self, realtime } = options
    this.#self = self
    this.#networks = networksOf(config, self)
    this.udp = new Udp(options)
    this.spares = new SpareLinks({
      ...options,
      start: (parameters) => realtime.forChildren(() => spawnSpareLink(ownProgram(fifoFlags), parameters)),
    })
  }

  /** Never throws or blocks. */
  send({ to, link, bytes, slot }: Extract<HostEffect, { kind: "send" }>): void {
    if (this.#isSpare(link)) this.spares.send(link, bytes, slot)
    else this.udp.send(to, link, bytes)
  }

  configure(config: ClusterConfig): void {
    this.#networks = networksOf(config, this.#self)
    this.udp.configure(config)
    this.spares.configure(config)
  }

  close(): void {
    this.udp.close()
    this.spares.close()
  }

  #isSpare(link: LinkId): link is number {
    return link !== "wan" && link >= this.#networks
  }
}

function networksOf({ nodes }: ClusterConfig, self: NodeId): number {
  return nodes.find(({ id }) => id === self)?.links.length ?? 0
}
