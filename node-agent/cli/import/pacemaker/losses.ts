/** Asks about the differences from Pacemaker that change where a service runs, or what protects its data. */
import type { DraftService } from "../draft.ts"
import type { Settings } from "./cib.ts"
import type { Primitive } from "./resources.ts"
import { truthOf } from "./values.ts"

export function lossesOf(
  { name, keys }: DraftService,
  members: readonly Primitive[],
  properties: Settings,
): readonly string[] {
  const truth = (property: string) => truthOf(properties.get(property)?.value)
  const hadDevices =
    (truth("fencing-enabled") ?? truth("stonith-enabled")) !== false && !truth("have-watchdog")
  const reactions = members.flatMap(({ id, operations }) =>
    operations.flatMap(({ attributes: { name: action, "on-fail": reaction = "restart" } }) =>
      reaction === "restart" || (action === "stop" && reaction === "fence")
        ? []
        : `${id} loses on-fail=${reaction} of its ${action}. After a failure, ${name} restarts or moves, and a failed stop needs its fencing method.`,
    ),
  )
  const fencing = `${name} loses power fencing, because the imported fence devices do not cover all its nodes. To keep it, add the missing devices and set proof = "operator".`
  return [...reactions, ...(keys.proof === "watchdog" && hadDevices ? [fencing] : [])]
}
