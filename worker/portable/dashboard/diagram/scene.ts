/** What all parts of the diagram share, and the hook by which a page makes them clickable. */
import { type Child, h } from "../element.ts"
import type { Topology } from "../overview.ts"

/** A `path` joins two boxes, and a `leg` joins a box to the witness. Boxes are sites, or a pair's nodes. */
export type Part =
  | { readonly kind: "witness" }
  | { readonly kind: "node" | "site" | "leg"; readonly name: string }
  | { readonly kind: "path"; readonly between: readonly [string, string] }

export interface Picked {
  /** A button or a label, with a name for screen readers. It invisibly covers the part. */
  readonly control: Child
  /** The part is drawn as taken away. */
  readonly isLost: boolean
}

export interface DiagramOptions {
  readonly now: number
  /** Whether the page can operate the cluster. The witness cannot. */
  readonly canOperate: boolean
  /** Undefined for a part that cannot be clicked. */
  readonly pick?: (part: Part) => Picked | undefined
}

export interface DiagramInput extends Topology, DiagramOptions {}

/** The class and the first child that a part gets from the hook. */
export function picked({ pick }: DiagramInput, part: Part): readonly [string | false, Child] {
  const found = pick?.(part)
  return found === undefined
    ? [false, undefined]
    : [found.isLost && "taken", h("span", { class: "pick" }, found.control)]
}
