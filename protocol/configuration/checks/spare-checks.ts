/** Consistency checks for the spare links of a site (SPEC SL1): which nodes they connect, and how. */
import type { SpareLink } from "../cluster.ts"
import { dotted } from "../errors.ts"
import type { NodeDraft } from "../keys.ts"
import { refuse } from "../schema.ts"
import { diskSlots, formatSpareLink, isSpareText } from "../spare-links.ts"
import { refuseRepeated } from "./references.ts"

/** A spare link and its location in the file. */
interface PlacedSpare {
  readonly node: NodeDraft
  readonly index: number
  readonly spare: SpareLink
}

/** Number of network links of a node. Decided from the raw text, because a link may be invalid. */
export function networksOf({ table, links = [] }: NodeDraft): number {
  const texts: readonly unknown[] = Array.isArray(table.fields.links) ? table.fields.links : []
  return links.filter((_, index) => !isSpareText(texts[index])).length
}

export function sparesOf(node: NodeDraft): readonly SpareLink[] {
  return placedSpares(node).map(({ spare }) => spare)
}

export function checkSpares(nodes: readonly NodeDraft[]): void {
  for (const node of nodes) checkOrder(node)
  const all = nodes.flatMap(placedSpares).filter(({ spare }) => spare.kind !== "none")
  for (const number of new Set(all.map(({ index }) => index))) {
    checkJoined(all.filter(({ index }) => index === number))
  }
}

function placedSpares(node: NodeDraft): readonly PlacedSpare[] {
  return (node.links ?? []).flatMap((spare, index) =>
    spare === undefined || !("kind" in spare) ? [] : [{ node, index, spare }],
  )
}

function checkOrder(node: NodeDraft): void {
  const networks = networksOf(node)
  const spares = placedSpares(node)
  const early = spares.find(({ index }) => index < networks)
  if (networks === 0 && spares.length > 0)
    refuse(
      node.table,
      "links",
      "found no network, expected at least one, because a node cannot join over a serial line or a disk",
    )
  else if (early !== undefined)
    refuse(
      node.table,
      ["links", early.index],
      `found ${formatSpareLink(early.spare)} before a network, expected all networks first`,
    )
  refuseRepeated(
    spares.flatMap(({ index, spare }) =>
      spare.kind === "none"
        ? []
        : [{ table: node.table, path: ["links", index], others: "no other link", value: spare.device }],
    ),
  )
}

/** Links with the same index share one line or one disk. */
function checkJoined(joined: readonly PlacedSpare[]): void {
  const [first, ...others] = joined
  if (first === undefined) return
  const where = dotted([...first.node.table.path, "links", first.index])
  const refuseAt = ({ node, index }: PlacedSpare, message: string) =>
    refuse(node.table, ["links", index], message)
  const isSerial = first.spare.kind === "serial"
  if (others.length === 0 || (isSerial && others.length > 1))
    refuseAt(
      first,
      `found on ${joined.length} of the site's nodes, expected ${isSerial ? "two, because a serial line connects two nodes" : "two or more"}; write "none" where a node has no such link`,
    )
  for (const each of others) {
    if (each.spare.kind !== first.spare.kind)
      refuseAt(each, `found a ${each.spare.kind} link, expected a ${first.spare.kind} link like ${where}`)
    else if (speedOf(each.spare) !== speedOf(first.spare))
      refuseAt(each, `found ${speedOf(each.spare)} baud, expected ${speedOf(first.spare)} like ${where}`)
  }
  if (isSerial) return
  const places = joined.map(({ node }) => (node.id === undefined ? undefined : node.id % diskSlots))
  joined.forEach((each, index) => {
    const place = places[index]
    if (place !== undefined && places.indexOf(place) < index)
      refuseAt(
        each,
        `node ${each.node.id} and another node would write to the same slot on the disk, expected ids that do not differ by a multiple of ${diskSlots}`,
      )
  })
}

function speedOf(spare: SpareLink): number | undefined {
  return spare.kind === "serial" ? spare.baud : undefined
}
