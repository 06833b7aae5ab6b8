/** Asks about the differences from Pacemaker that change where a service runs, or what protects its data. */
import type { DraftService } from "../draft.ts"
import { truthOf } from "../values.ts"
import type { Settings } from "./cib.ts"
import type { Primitive } from "./resources.ts"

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
  const unchecked = members.filter(
    ({ operations }) => !operations.some(({ attributes }) => attributes.name === "monitor"),
  )
  const checks = `Pacemaker does not monitor ${unchecked.map(({ id }) => id).join(", ")}. The cluster does, and recovers what fails its check.`
  const has = (attribute: string) => members.some(({ meta }) => meta.has(attribute))
  const expiry = `failures of ${name} expire after an hour, and in Pacemaker never; see \`failure_timeout_s\`.`
  return [
    ...reactions,
    ...(unchecked.length > 0 ? [checks] : []),
    ...(has("migration-threshold") && !has("failure-timeout") ? [expiry] : []),
    ...(keys.proof === "watchdog" && hadDevices ? [fencing] : []),
  ]
}
