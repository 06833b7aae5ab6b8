/** Hands an effect of the core to the runner of the service that it names. */
import { never } from "../../../protocol/assert.ts"
import type { ServiceName } from "../../../protocol/units.ts"
import type { ControlEffect } from "../messages.ts"
import type { ServiceRunner } from "./service.ts"

type ServiceEffect = Exclude<Extract<ControlEffect, { service: ServiceName }>, { kind: "keep-clone" }>

/** `runner` is undefined if the service does not run on this node. */
export function performOn(runner: ServiceRunner | undefined, effect: ServiceEffect): void {
  switch (effect.kind) {
    case "prepare-service":
      return runner?.prepareStart()
    case "start-service":
      return runner?.start(effect.operation, effect.epoch, effect.deadline, effect.from)
    case "drain-service":
      return void runner?.drain(effect.epoch)
    case "stop-service":
      return runner?.stop(effect.operation, effect.inOrder === true)
    case "replicate":
      return runner?.replicate(effect.order)
    case "look-at-service":
      return runner?.look()
    case "clean-up-service":
      return runner?.retryMinorResources()
    default:
      return never(effect)
  }
}
