/** Which resources may be minor, and what they may need (SPEC MR1). */
import type { Draft } from "../keys.ts"
import { isPointer, type Kinds, kindNamedBy } from "../kind.ts"
import { has, refuse } from "../schema.ts"
import { isMinor } from "../services.ts"

type ServiceDraft = Draft["services"][number]
type ResourceDraft = ServiceDraft["resources"][number]

export function checkMinorResources({ clone, resources }: ServiceDraft, kinds: Kinds): void {
  // In a clone, these keys have an error of their own.
  if (clone === true) return
  for (const [index, resource] of resources.entries()) {
    const { table, importance, needs = [] } = resource
    const earlier = resources.slice(0, index).filter((each) => !isPointer(each, kinds))
    const minor = earlier.filter(isMinor).map(({ name }) => name)
    if (importance === "required") {
      if (has(table, "needs"))
        refuse(
          table,
          "needs",
          'found in a required resource, expected only with importance = "preferred" or "optional" [MR1]',
        )
      if (minor.length > 0 && !isPointer(resource, kinds))
        refuse(
          table,
          "name",
          `found a required resource after ${minor[0]}, which is preferred or optional, expected all required ones first [MR1]`,
        )
    } else if (importance !== undefined) {
      const why = earlier.length === 0 ? "the first resource of a service" : whyRequired(resource, kinds)
      if (why !== undefined)
        refuse(table, "importance", `found "${importance}", expected "required" for ${why} [MR1]`)
      const unknown = needs.find((name) => name !== undefined && !minor.includes(name))
      if (unknown !== undefined)
        refuse(table, "needs", `found "${unknown}", expected an earlier preferred or optional resource [MR1]`)
    }
  }
}

/** The cluster stops a dependent only when the service that it needs stops as a whole (SPEC S38). */
export function checkNeededWhole({ services }: Draft, { name, resources }: ServiceDraft): void {
  const dependent = services.find(({ after, onlyWith }) => after?.includes(name) && onlyWith?.includes(name))
  if (name === undefined || dependent === undefined) return
  for (const { table } of resources.filter(({ importance }) => importance === "preferred"))
    refuse(
      table,
      "importance",
      `found "preferred", expected "required", because ${dependent.name} must never run without it. If ${dependent.name} does not use this resource, set "optional" [MR1]`,
    )
}

function whyRequired(resource: ResourceDraft, kinds: Kinds): string | undefined {
  if (isPointer(resource, kinds)) return "a pointer, which never fails its service"
  if ("notify" in resource && resource.notify === true)
    return "a notify script, which never fails its service"
  return kindNamedBy(resource, kinds)?.endsWith === "gate"
    ? `a resource of kind "${resource.kind}"`
    : undefined
}
