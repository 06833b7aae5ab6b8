import { expect, it } from "vitest"
import { command } from "../../../../node-agent/host/kernel/gate/commands.ts"
import { sharedSlot } from "../../../../node-agent/host/kernel/gate/rules.ts"
import { Slots } from "../../../../node-agent/host/kernel/gate/slots.ts"
import { adjustedInstant, type ServiceName, serviceName, shown } from "../../../../protocol/units.ts"

const names = new Map(
  (["renew", "revoke", "share", "detach"] as const).map((name) => [command(name, new Uint8Array())[3], name]),
)

/** Slots in front of a model of the kernel's sets. The time is 0, so a renewal's timeout is its deadline. */
function modelled(count: number) {
  const services = Array.from({ length: count }, (_, index) => serviceName(`s${index}`))
  const leases = new Map<number, number>()
  const sharing = new Set<number>()
  const sent: string[] = []
  const watcher = { afterCommand: (): void => undefined }
  const slots = new Slots({
    renewalOf: (slot, deadline) => ({ slot, timeout: shown(deadline), bits: 20, firstBucket: 0, buckets: 0 }),
    send: (_to, bytes) => {
      const [name = "unknown", operands] = [names.get(bytes[3]), Buffer.from(bytes.subarray(4))]
      if (name === "renew") leases.set(operands.readUInt32LE(4), operands.readUInt32BE(0))
      if (name === "revoke") leases.delete(operands.readUInt32LE(4))
      if (name === "detach") sharing.delete(operands.readUInt32LE(0))
      if (name === "share")
        for (let at = 0; at < operands.length; at += 4) sharing.add(operands.readUInt32LE(at))
      sent.push(name)
      watcher.afterCommand()
    },
  })
  const numbers = new Map(services.map((service) => [service, slots.assign(service, { hasArp: true })]))
  const openUntil = (service: ServiceName): number => {
    const slot = numbers.get(service) ?? 0
    return Math.max(leases.get(slot) ?? 0, sharing.has(slot) ? (leases.get(sharedSlot) ?? 0) : 0)
  }
  return { services, slots, sent, leases, watcher, openUntil }
}

it.each([
  [1, ["renew"]],
  [32, ["renew", "share"]],
  [49, ["renew", "share", "share"]],
])("[G2] a renewal of %i services takes the commands %j", (count, commands) => {
  const { services, slots, sent, openUntil } = modelled(count)
  slots.renew(new Map(services.map((service) => [service, adjustedInstant(400)])))
  expect(sent).toEqual(commands)
  expect(services.map(openUntil)).toEqual(services.map(() => 400))
})

it("[G2] after each command, a service is open until its old or its new deadline, whatever the others do", () => {
  const subsets = [1, 2, 3, 4, 5, 6, 7]
  const orders = subsets.flatMap((subset) => [0, 100, 200].map((deadline) => ({ subset, deadline })))
  const courses = orders.flatMap((first) =>
    orders.flatMap((second) => orders.map((third) => [first, second, third])),
  )
  for (const course of courses) {
    const { services, slots, leases, watcher, openUntil } = modelled(3)
    const fail = (): never => expect.unreachable(JSON.stringify(course))
    for (const { subset, deadline } of course) {
      const chosen = services.filter((_, index) => subset & (1 << index))
      const before = services.map(openUntil)
      const wanted = services.map((service, index) => (chosen.includes(service) ? deadline : before[index]))
      watcher.afterCommand = () => {
        for (const [index, until] of services.map(openUntil).entries()) {
          const ends = [before[index] ?? 0, wanted[index] ?? 0]
          if (until < Math.min(...ends) || until > Math.max(...ends)) fail()
        }
      }
      if (deadline === 0) for (const service of chosen) slots.revoke(service)
      else slots.renew(new Map(chosen.map((service) => [service, adjustedInstant(deadline)])))
      if (services.map(openUntil).join() !== wanted.join()) fail()
    }
    watcher.afterCommand = () => undefined
    slots.keepOnly(new Set())
    if (leases.size > 0) fail()
  }
})
