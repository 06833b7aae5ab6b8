/** Starts and stops that take as long as a test wants, as with a long `start_timeout_ms`. */
import type { World } from "../world/world.ts"

/** Returns the function that lets the operations finish. */
export function holdOperations({ services }: World, kind: "start-service" | "stop-service"): () => void {
  const carryOut = services.carryOut.bind(services)
  const held: (() => void)[] = []
  services.carryOut = (host, effect) => {
    if (effect.kind !== kind) return carryOut(host, effect)
    const { life } = host
    held.push(() => host.life === life && carryOut(host, effect))
  }
  return () => {
    services.carryOut = carryOut
    for (const operation of held) operation()
  }
}
