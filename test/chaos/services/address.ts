/** A virtual IP, with a program on every node that would answer on it. Only the agent and its gate decide which does. */
import { join } from "node:path"
import { probePort } from "../../support/virtual-ips/ports.ts"
import { atVirtualIp } from "../clients/way.ts"
import { hasSites, type Plan } from "../plan.ts"
import { atFirstSite, type Service } from "./service.ts"

const responder = join(import.meta.dirname, "../../support/virtual-ips/responder.ts")

/** Shell commands that start the responder. */
export const answeringAt = (addresses: readonly string[]): string => `sysctl -qw net.ipv4.ip_nonlocal_bind=1
${process.execPath} ${responder} "$(hostname)" ${addresses.join(" ")} &`

/** It belongs to one subnet, so it stays at the first site. */
export const addressIn = (plan: Plan): string => (hasSites(plan) ? "10.98.1.100" : "10.98.0.100")

/** It is slow, and its first attempt in each activation fails. Neither may affect the service. */
const pointer = {
  kind: "command",
  name: "route",
  pointer: true,
  start: [
    "/bin/sh",
    "-c",
    'tried=/run/route-$QUORUMBEAT_EPOCH; echo >>"$tried"; sleep 1; [ $(wc -l <"$tried") -gt 1 ]',
  ],
  monitor: ["/bin/sh", "-c", '[ -e "/run/route-$QUORUMBEAT_EPOCH" ] || exit 7'],
}

export const address: Service = {
  name: "address",
  hasAddresses: true,
  ...atFirstSite,
  resources: (plan) => [{ kind: "ip", name: "address", address: `${addressIn(plan)}/24` }, pointer],
  boot: (plan) => answeringAt([addressIn(plan)]),
  ways: (plan, machines) => atVirtualIp("echo", addressIn(plan), probePort, machines.at("a")),
}
