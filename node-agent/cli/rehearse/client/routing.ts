/** Compares a target's default route, forwarding and translated ports with the original owner's. Pure. */
import { counterpart } from "../../../control/clients/doors.ts"
import { forwardingSetting, type Routing } from "../../../control/clients/routing.ts"
import { isSamePort, mayServe, portName, type Socket } from "../../../control/clients/sockets.ts"
import type { Translation } from "../../../control/firewall/translations.ts"
import { hasAnswered, isComparable, keyOf, listenersOf, type Remark, type Sighting } from "./sighting.ts"

/** A gateway often serves DNS, DHCP, NTP and BGP too. */
const gatewayPorts = [53, 67, 123, 179, 547]

/** One virtual IP on the original owner and on the target. */
interface Move {
  readonly home: Sighting
  readonly now: Sighting
  readonly before: Routing
  readonly after: Routing
}

export function compareRouting(
  home: Sighting,
  now: Sighting,
  expected: readonly Socket[],
): readonly Remark[] {
  return (now.inside?.routing ?? []).flatMap((after) => {
    const address = counterpart(after.address, now.local, home.local)
    const before = home.inside?.routing.find((routing) => routing.address === address)
    if (before === undefined) return []
    const move = { home, now, before, after }
    // A rule for all addresses may belong to another program.
    const translations = before.translations.filter(
      ({ destination, protocol, toPort: port }) =>
        destination !== undefined || expected.some((socket) => isSamePort(socket, { protocol, port })),
    )
    return [
      ...compareDefaultRoute(move),
      ...compareForwarding(move, expected),
      ...translations.map((translation) => compareTranslation(move, translation)),
    ]
  })
}

function compareDefaultRoute({ home, before, after }: Move): readonly Remark[] {
  if (before.hasDefaultRoute !== true || after.hasDefaultRoute !== false) return []
  const text = `it has no default route for replies from ${after.address}, unlike ${home.owner.name}`
  return [{ kind: "fault", text }]
}

/** Container engines turn forwarding on too, so only an address without a server counts as a gateway. */
function compareForwarding({ home, before, after }: Move, expected: readonly Socket[]): readonly Remark[] {
  if (!before.forwards) return []
  const isGateway = expected.every(({ port }) => gatewayPorts.includes(port))
  const traffic = `traffic that uses ${after.address} as its gateway`
  if (after.forwards) return isGateway ? [{ kind: "untested", text: traffic }] : []
  const setting = `${forwardingSetting(after.address)} is 0, unlike on ${home.owner.name}`
  return isGateway && home.inside?.sockets.length === 0
    ? [{ kind: "fault", text: `it drops ${traffic}: ${setting}` }]
    : [{ kind: "untested", text: `${traffic}, which would be dropped: ${setting}` }]
}

function compareTranslation({ home, now, before, after }: Move, translation: Translation): Remark {
  const { protocol, port, toAddress, toPort } = translation
  const { address } = after
  const name = `${portName(translation)} at ${address}`
  const rule = `the firewall of ${home.owner.name} redirects to port ${toPort}${toAddress ? ` at ${toAddress}` : ""}`
  if (protocol === "tcp" && hasAnswered(now, address, port)) return { kind: "reached", text: name }
  // A forwarded packet may take another way back to another client.
  const hasRule = after.translations.some((other) => isSamePort(other, translation))
  const isLost =
    protocol === "tcp"
      ? hasAnswered(home, before.address, port) &&
        now.knocks.has(keyOf(address, port)) &&
        isComparable(home, now, address) &&
        (!hasRule || toAddress === undefined || now.prober?.id === home.prober?.id)
      : now.inside?.doors !== undefined &&
        !hasRule &&
        !listenersOf(now).some((socket) => isSamePort(socket, translation) && mayServe(socket, address))
  return isLost && home.programs === now.programs
    ? { kind: "fault", text: `nothing answers on ${name}, which ${rule}` }
    : { kind: "untested", text: `${name}, which ${rule}` }
}
