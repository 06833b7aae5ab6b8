/**
 * Accounts for the CIB. The entries come from a walk over the whole configuration section, so an element or
 * attribute that no reader has looked at is still listed, as lost.
 */
import {
  type Explanation,
  type LedgerEntry,
  notNeeded,
  type Remark,
  remarkOf,
  verdicts,
  withoutReview,
} from "../draft.ts"
import { type Judgement, type KeptKind, statusOf } from "./kept.ts"
import { type Element, subtree, titleOf } from "./xml.ts"

/** A resource that settings belong to. If it is refused, they are not in the draft either. */
export interface Owner {
  /** Names the setting that caused the refusal. */
  refusal: string | undefined
}

interface Note extends Remark {
  readonly kept?: KeptKind
  readonly owners?: readonly Owner[]
  /** The reason names another element. */
  readonly isDerived?: true
}

const sets = "instance_attributes meta_attributes utilization"
const agent = "class provider type"
const nvset = ["id-ref score", "nvpair rule"] as const

/** The attributes besides `id` and `description`, and the children, that the readers understand. */
const grammar = new Map<string, readonly [attributes: string, children?: string]>(
  Object.entries({
    primitive: [`${agent} template`, `${sets} operations`],
    template: [agent, `${sets} operations`],
    group: ["", `${sets} primitive`],
    clone: ["", `${sets} primitive group`],
    master: ["", `${sets} primitive group`],
    operations: ["id-ref", "op"],
    op: [
      "name interval timeout role enabled on-fail start-delay interval-origin record-pending requires",
      sets,
    ],
    instance_attributes: nvset,
    meta_attributes: nvset,
    cluster_property_set: nvset,
    utilization: nvset,
    nvpair: ["id-ref name value"],
    node: ["uname type", sets],
    rsc_location: ["rsc rsc-pattern node score role resource-discovery", "rule resource_set"],
    rsc_colocation: ["rsc with-rsc score rsc-role with-rsc-role node-attribute influence", "resource_set"],
    rsc_order: ["first then first-action then-action kind score symmetrical require-all", "resource_set"],
    resource_set: ["sequential require-all ordering action role score kind", "resource_ref"],
    rule: ["id-ref score score-attribute boolean-op role", "rule expression date_expression"],
    expression: ["attribute operation value type"],
    resource_ref: [""],
    "fencing-level": ["index devices target target-pattern target-attribute target-value"],
  } as const),
)

function understands(tag: string, attribute: string): boolean {
  return ["id", "description", ...(grammar.get(tag)?.[0].split(" ") ?? [])].includes(attribute)
}

const containers = [
  "configuration",
  "crm_config",
  "nodes",
  "resources",
  "constraints",
  "rsc_defaults",
  "op_defaults",
  "fencing-topology",
  "tags",
  "cluster_property_set",
  "instance_attributes",
  "meta_attributes",
  "operations",
]

const partsOfConstraints = ["resource_set", "resource_ref", "rule", "expression"]

export class Ledger {
  readonly questions = new Set<string>()
  /** The kinds of the settings that `entries` has listed as kept. */
  readonly kept = new Set<KeptKind>()
  readonly #notes = new Map<Element, Note[]>()
  readonly #fallbacks = new Map<Element, Note>()
  readonly #attributes = new Map<Element, Map<string, Note>>()

  /** An element that several resources share gets the worst verdict among those in the draft. */
  note(element: Element, verdict: Judgement, reason: Explanation, owners: readonly Owner[] = []): void {
    const notes = this.#notes.get(element) ?? []
    notes.push({ ...noteOf(verdict, reason), owners })
    this.#notes.set(element, notes)
  }

  /** Applies only if the element gets no note. */
  otherwiseLost(element: Element, reason: Explanation): void {
    this.#fallbacks.set(element, remarkOf("lost", reason))
  }

  /** Gives an attribute its own entry, if the element has it. */
  noteAttribute(element: Element, name: string, verdict: Judgement, reason: Explanation): void {
    const notes = this.#attributes.get(element) ?? new Map<string, Note>()
    this.#attributes.set(element, notes.set(name, noteOf(verdict, reason)))
  }

  refuse(element: Element, reason: string, owners: readonly Owner[]): void {
    this.note(element, "refused", reason)
    for (const owner of owners) owner.refusal ??= `${settingOf(element)} (line ${element.line})`
  }

  /** Refuses the owners if the element has an attribute or a child whose meaning is unknown. */
  refuseUnknown(element: Element, owners: readonly Owner[]): void {
    const unknown = Object.keys(element.attributes).filter((name) => !understands(element.tag, name))
    for (const name of unknown) this.noteAttribute(element, name, "refused", "the import does not know it")
    if (unknown.length > 0) this.refuse(element, "has an attribute that the import does not know", owners)
    const children = grammar.get(element.tag)?.[1]?.split(" ") ?? []
    for (const child of element.children)
      if (!children.includes(child.tag)) this.refuse(child, "the import does not know it here", owners)
  }

  entries(file: string, configuration: Element): readonly LedgerEntry[] {
    const decided = new Map<Element | undefined, Note>()
    return subtree(configuration).flatMap((element) => {
      const note = this.#noteOf(element, decided.get(element.parent))
      decided.set(element, note)
      const entry = (setting: string, { verdict, reason, isNeedless }: Note): LedgerEntry => ({
        file,
        line: element.line,
        verdict,
        setting,
        reason,
        ...(isNeedless && { isNeedless }),
      })
      const setting = settingOf(element)
      const implied = element.tag === "nvpair" ? ["id", "name", "value"] : ["id"]
      const names = Object.keys(element.attributes).filter((name) => !implied.includes(name))
      const own = names.map((name) => [name, this.#attributeNote(element, name, note)] as const)
      for (const each of [note, ...own.map(([, its]) => its)]) if (each?.kept) this.kept.add(each.kept)
      const covered = own.flatMap(([name, its]) => (its === undefined ? name : []))
      return [
        entry(covered.length === 0 ? setting : `${setting} (${covered.join(", ")})`, note),
        ...own.flatMap(([name, its]) => (its === undefined ? [] : entry(`${setting}: ${name}`, its))),
      ]
    })
  }

  #attributeNote(element: Element, name: string, ofElement: Note): Note | undefined {
    const noted = this.#attributes.get(element)?.get(name)
    if (noted?.verdict === "kept" && !isInDraft(ofElement)) return undefined
    if (noted !== undefined || !isInDraft(ofElement)) return noted
    if (name === "description") return remarkOf("lost", notNeeded("only a comment"))
    return understands(element.tag, name) ? undefined : { verdict: "lost", reason: "has no counterpart" }
  }

  #noteOf(element: Element, ofParent: Note | undefined): Note {
    const notes = this.#notes.get(element) ?? []
    const refusalOf = (note: Note) => note.owners?.find(({ refusal }) => refusal !== undefined)?.refusal
    const [worst] = notes
      .filter((note) => refusalOf(note) === undefined)
      .sort((a, b) => weightOf(b) - weightOf(a))
    if (worst !== undefined && !(ofParent?.verdict === "lost" && isInDraft(worst))) return worst
    if (worst === undefined && notes[0] !== undefined)
      return { verdict: "refused", reason: `depends on ${refusalOf(notes[0])}`, isDerived: true }
    const sharesVerdict = ofParent && (!isInDraft(ofParent) || partsOfConstraints.includes(element.tag))
    if (sharesVerdict && element.parent !== undefined) {
      if (ofParent.verdict === "lost" || ofParent.isDerived) return ofParent
      return { ...ofParent, ...withoutReview(`part of ${titleOf(element.parent)}`), isDerived: true }
    }
    if (containers.includes(element.tag)) return { verdict: "kept", reason: "see its entries" }
    return this.#fallbacks.get(element) ?? { verdict: "lost", reason: "has no counterpart" }
  }
}

function noteOf(verdict: Judgement, reason: Explanation): Note {
  return { ...remarkOf(statusOf(verdict), reason), ...(typeof verdict !== "string" && verdict) }
}

/** Of two notes with the same verdict, one that needs a review weighs more. */
function weightOf({ verdict, isNeedless }: Note): number {
  return 2 * verdicts.indexOf(verdict) + (isNeedless ? 0 : 1)
}

function isInDraft({ verdict }: Note): boolean {
  return verdict === "kept" || verdict === "changed"
}

/** Never has a value, which may be a password. */
function settingOf(element: Element): string {
  const { tag, attributes, parent } = element
  if (attributes.name === undefined || parent?.parent === undefined) return titleOf(element)
  if (tag === "op") return `${titleOf(parent.parent)}: op ${attributes.name}`
  return tag === "nvpair" ? `${titleOf(parent.parent)}: ${attributes.name}` : titleOf(element)
}
