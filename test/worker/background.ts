/** An object answers before it has done the work that it gives to `waitUntil`. Tests wait for that work here. */
import { runInDurableObject } from "cloudflare:test"
import { environment } from "./witness-client.ts"

const unfinished = new WeakMap<object, Promise<unknown>>()

const anyObject = environment.CLUSTER.getByName("never-registered")
const prototype: DurableObjectState = await runInDurableObject(anyObject, (_, state) =>
  Object.getPrototypeOf(state),
)
const { waitUntil } = prototype
prototype.waitUntil = function (work) {
  unfinished.set(this, Promise.allSettled([unfinished.get(this), work]))
  waitUntil.call(this, work)
}

/** Resolves when the object has done that work and stored the result. */
export function finishBackgroundWork(stub: DurableObjectStub): Promise<void> {
  return runInDurableObject(stub, async (_instance, state) => {
    await unfinished.get(state)
    await state.storage.sync()
  })
}
