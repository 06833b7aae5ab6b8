/**
 * Flattens the CIB's resources to primitives, each with what it inherits from its template, its group, its
 * clone and the defaults.
 */
import { type Explanation, notNeeded, withoutReview } from "../draft.ts"
import { truthOf } from "../values.ts"
import type { Cib, Settings } from "./cib.ts"
import type { Owner } from "./ledger.ts"
import { noUtilization } from "./options.ts"
import { childrenOf, type Element, subtree } from "./xml.ts"

export interface Primitive extends Owner {
  readonly id: string
  readonly element: Element
  /** For example `ocf`, `systemd` or `stonith`. */
  readonly standard: string
  readonly provider: string
  readonly type: string
  readonly parameters: Settings
  readonly meta: Settings
  readonly operations: readonly Element[]
  readonly group: Element | undefined
  readonly clone: Element | undefined
  /** `Constraints` makes a clone `single` if it follows a resource that runs on one node. */
  form: "single" | "clone" | "promotable"
}

export interface Resources {
  /** In the order of the file. */
  readonly primitives: readonly Primitive[]
  /** The primitives of each primitive, group, clone, bundle and template. */
  readonly members: ReadonlyMap<Element, readonly Primitive[]>
}

/** Twice what a draft can hold. */
const primitivesMax = 1_024
const wrappers = ["group", "clone", "master"]

const metaReasons: readonly (readonly [RegExp, Explanation])[] = [
  [/^allow-migrate$/, "there is no live migration: a move stops the resource and starts it again"],
  [/^(notify|interleave|clone-min)$/, notNeeded("concerns how Pacemaker runs clones")],
  [/^(requires|provides)$/, notNeeded("a service always needs quorum and its fencing method")],
  [
    /^(target-role|is-managed|resource-stickiness|migration-threshold|failure-timeout|clone-.*|globally-unique)$/,
    notNeeded("applies to no service that can use it"),
  ],
  [/^priority$/, "services have no priorities"],
  [/^multiple-active$/, "the older of two running instances is stopped"],
  [/^ordered$/, "the resources of a service start in order, and the instances of a clone independently"],
]

export function readResources(cib: Cib): Resources {
  const primitives: Primitive[] = []
  const members = new Map<Element, Primitive[]>()
  const defaults = childrenOf(cib.configuration, "rsc_defaults")
  const visit = (element: Element, parents: readonly Element[]): void => {
    if (element.tag === "template") {
      cib.ledger.otherwiseLost(element, notNeeded("no resource uses it"))
    } else if (wrappers.includes(element.tag)) {
      members.set(element, [])
      for (const child of element.children)
        if (["primitive", ...wrappers].includes(child.tag)) visit(child, [element, ...parents])
      cib.ledger.refuseUnknown(element, members.get(element) ?? [])
      cib.ledger.otherwiseLost(element, notNeeded("no service comes from it"))
    } else {
      if (primitives.length === primitivesMax) cib.fail(element, `more than ${primitivesMax} resources`)
      const template = templateOf(cib, element)
      const primitive = readPrimitive(cib, element, template, parents, defaults)
      primitives.push(primitive)
      // A constraint may name the primitive in a bundle.
      const inner = element.tag === "primitive" ? [element] : subtree(element)
      for (const holder of [...inner, ...parents, ...(template === undefined ? [] : [template])]) {
        const known = members.get(holder) ?? []
        known.push(primitive)
        members.set(holder, known)
      }
    }
  }
  for (const element of cib.section("resources")) visit(element, [])
  return { primitives, members }
}

function templateOf(cib: Cib, element: Element): Element | undefined {
  if (element.attributes.template === undefined) return undefined
  const template = cib.find(element.attributes.template)
  return template?.tag === "template"
    ? cib.resolve(template)
    : cib.fail(element, "its template does not exist")
}

function readPrimitive(
  cib: Cib,
  element: Element,
  template: Element | undefined,
  parents: readonly Element[],
  defaults: readonly Element[],
): Primitive {
  const { ledger } = cib
  const { id = cib.fail(element, "has no id") } = element.attributes
  const { class: standard = "", provider = "", type = "" } = (template ?? element).attributes
  const owner: Owner = { refusal: undefined }
  const own = template === undefined ? [element] : [element, template]
  if (element.tag === "bundle")
    ledger.refuse(element, "bundles are not supported; run the container with ocf:heartbeat:podman", [owner])
  else if (element.tag !== "primitive") ledger.refuse(element, "the import does not know it here", [owner])
  else for (const holder of own) ledger.refuseUnknown(holder, [owner])
  if (template !== undefined)
    ledger.note(template, "changed", withoutReview("written out in each resource"), [owner])
  const holders = [...own, ...parents]
  for (const set of holders.flatMap((holder) => childrenOf(holder, "utilization")))
    ledger.note(set, "lost", noUtilization)
  const meta = cib.settings([...holders, ...defaults], "meta_attributes", [owner])
  for (const [name, setting] of meta) {
    const [, reason] = metaReasons.find(([pattern]) => pattern.test(name)) ?? []
    if (reason !== undefined) ledger.otherwiseLost(setting.element, reason)
  }
  const lists = own.flatMap((holder) => childrenOf(holder, "operations")).map((list) => cib.resolve(list))
  for (const list of lists) ledger.refuseUnknown(list, [owner])
  const clone = parents.find(({ tag }) => tag !== "group")
  const isPromotable = clone?.tag === "master" || truthOf(meta.get("promotable")?.value)
  return Object.assign(owner, {
    id,
    element,
    standard,
    provider,
    type,
    parameters: cib.settings(holders, "instance_attributes", [owner]),
    meta,
    operations: lists.flatMap((list) => childrenOf(list, "op")),
    group: parents.find(({ tag }) => tag === "group"),
    clone,
    form: clone === undefined ? "single" : isPromotable ? "promotable" : "clone",
  } as const)
}
