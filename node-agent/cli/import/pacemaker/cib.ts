/** Looks things up in the CIB as Pacemaker does: sections, `id-ref`, and sets of name-value pairs. */
import { inputFailure, notNeeded } from "../draft.ts"
import { Ledger, type Owner } from "./ledger.ts"
import { scoreOf } from "./values.ts"
import { childrenOf, type Element, readConfigurationSection, subtree, titleOf } from "./xml.ts"

export interface Setting {
  readonly value: string
  readonly element: Element
}

export type Settings = ReadonlyMap<string, Setting>

/** References multiply what a small file describes. The largest real clusters need a few thousand steps. */
const stepsMax = 200_000

/** Without their rule, these settings change only when and where a service runs, and not whether. */
const tuning = /^(resource-stickiness|migration-threshold|failure-timeout|priority|timeout|record-pending)$/

export class Cib {
  readonly ledger = new Ledger()
  readonly file: string
  readonly configuration: Element
  readonly #byId = new Map<string, Element>()
  #steps = 0

  constructor(file: string, text: string) {
    this.file = file
    this.configuration = readConfigurationSection(file, text)
    for (const element of subtree(this.configuration)) {
      const { id } = element.attributes
      // These name another element, or have ids of their own kind.
      if (id === undefined || ["resource_ref", "obj_ref", "node", "role", "acl_target"].includes(element.tag))
        continue
      const first = this.#byId.get(id)
      if (first !== undefined) this.fail(element, `its id is already used in line ${first.line}`)
      this.#byId.set(id, element)
    }
  }

  fail(element: Element, message: string): never {
    throw inputFailure({ file: this.file, line: element.line }, `${titleOf(element)}: ${message}`)
  }

  /** Counts work against a limit for the whole import. */
  spend(steps: number, element: Element): void {
    this.#steps += steps
    if (this.#steps > stepsMax)
      this.fail(element, "the configuration is too large with its references expanded")
  }

  /** The children of a section such as `resources`. */
  section(tag: string): readonly Element[] {
    return childrenOf(this.configuration, tag).flatMap(({ children }) => children)
  }

  find(id: string | undefined): Element | undefined {
    return this.#byId.get(id ?? "")
  }

  /** Follows `id-ref`. */
  resolve(element: Element): Element {
    const id = element.attributes["id-ref"]
    const target = id === undefined ? element : this.find(id)
    if (target?.tag !== element.tag || target.attributes["id-ref"] !== undefined)
      this.fail(element, `id-ref must name a <${element.tag}> that is not a reference itself`)
    if (target !== element && element.children.length > 0) this.fail(element, "has both id-ref and content")
    this.spend(1 + target.children.length + Object.keys(target.attributes).length, element)
    return target
  }

  /** Reads the sets with this tag. Earlier holders win, then higher scores, then earlier pairs. */
  settings(holders: readonly (Element | undefined)[], tag: string, owners: readonly Owner[]): Settings {
    const settings = new Map<string, Setting>()
    const rank = ({ attributes }: Element): number =>
      attributes.id === "cib-bootstrap-options" ? Number.MAX_SAFE_INTEGER : (scoreOf(attributes.score) ?? 0)
    const sets = holders.flatMap((holder) =>
      childrenOf(holder, tag)
        .map((set) => this.resolve(set))
        .sort((a, b) => rank(b) - rank(a)),
    )
    for (const set of sets) {
      this.ledger.refuseUnknown(set, owners)
      const pairs = childrenOf(set, "nvpair").map((element) => {
        this.ledger.refuseUnknown(element, owners)
        const { name = "", value = "" } = { ...this.resolve(element).attributes, ...element.attributes }
        this.spend((name.length + value.length) >> 8, element)
        return { name, value, element }
      })
      if (childrenOf(set, "rule").length > 0) {
        const reason = "applies under a rule, and rules are not supported"
        if (tag === "meta_attributes" && pairs.every(({ name }) => tuning.test(name)))
          this.ledger.note(set, "lost", reason)
        else this.ledger.refuse(set, reason, owners)
        continue
      }
      for (const { name, value, element } of pairs) {
        if (value === "#default") this.ledger.otherwiseLost(element, notNeeded("selects the default"))
        else if (settings.has(name))
          this.ledger.otherwiseLost(element, notNeeded("another value overrides it"))
        else settings.set(name, { value, element })
      }
    }
    return settings
  }
}
