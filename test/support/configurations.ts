/** Successive configurations of one world: how a node is asked to change to one, and which node has which. */

import { withService } from "../../node-agent/cli/config/text/service-text.ts"
import { nodeId } from "../../protocol/units.ts"
import { documentOf, readDocument } from "../simulation/faults/documents.ts"
import { World } from "../simulation/world/world.ts"
import { calmRing } from "./calm.ts"
import { accepted, oneSite, type Plain, parse, service, witness } from "./config-builder.ts"
import { selfLease } from "./layouts.ts"

/** One site of the given size with a service and, by default, a witness. */
export function cluster(count: number, version: number, more: Plain = { witness }): Plain {
  return { ...oneSite(count), version, service: [service("ledger", selfLease)], ...more }
}

/** Like `cluster`, with a calm ring. */
export function calmCluster(count: number, version: number, more: Plain = { witness }): Plain {
  return cluster(count, version, {
    ...more,
    timings: { ...calmRing, ...(more.timings as Plain | undefined) },
  })
}

/** A world whose nodes can read a changed configuration. */
export function changeableWorld(plain: Plain, seed: number): World {
  return new World(accepted(parse(plain)), { seed, readConfiguration: readDocument })
}

/** Requests the change at a node; returns the text of the answer. */
export function apply(world: World, at: number, plain: Plain, limit = 16_000): string {
  const request = world.command(at, { kind: "configure", document: documentOf(plain) })
  const answered = () => world.answers.find((each) => each.request === request)
  world.runUntil(() => answered() !== undefined, limit)
  const { kind, message } = answered()?.result ?? { kind: "none", message: "" }
  return `${kind}: ${message}`
}

/** As `config apply` does it: the change waits until all sites have the one before. */
export function change(world: World, at: number, plain: Plain): string {
  let answer = ""
  for (let count = 0; count < 20; count++) {
    answer = apply(world, at, plain)
    if (!/no majority of site|has no quorum|has not yet stopped/.test(answer)) return answer
    world.run(500)
  }
  return answer
}

/** A machine for a node that the configuration has but the world does not. */
export function install(world: World, plain: Plain, id: number): void {
  world.install(accepted(parse(plain)), nodeId(id))
}

/** Versions in use, by running node. */
export function versions(world: World): readonly string[] {
  return [...world.hosts.values()].flatMap(({ id, node }) =>
    node === undefined ? [] : [`${id}:${node.config.version}`],
  )
}

/** The text of a file with these tables. */
export function tomlOf(plain: Plain, path = ""): string {
  const isTable = (value: unknown): boolean =>
    typeof value === "object" && (!Array.isArray(value) || typeof value[0] === "object")
  const entries = Object.entries(plain).filter(([, value]) => value !== undefined)
  const lines = entries
    .filter(([, value]) => !isTable(value))
    .map(([name, value]) => `${name} = ${JSON.stringify(value)}`)
  const tables = entries
    .filter(([, value]) => isTable(value))
    .flatMap(([name, value]) => {
      const inner = `${path}${name}`
      return Array.isArray(value)
        ? value.map((each: Plain) => `[[${inner}]]\n${tomlOf(each, `${inner}.`)}`)
        : [`[${inner}]\n${tomlOf(value as Plain, `${inner}.`)}`]
    })
  return `${[...lines, ...tables].join("\n")}\n`
}

/** The text of a file after `quorumbeat service add ip`. */
export function withAddress(text: string, name: string, address: string, version: number): string {
  return withService(text, { name, keys: {}, resources: [{ kind: "ip", name: "address", address }] }, version)
}
