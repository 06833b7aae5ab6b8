/** An operator's command in plain words, from the form in which a node's history records it. */

import { recordedCommand } from "../../../protocol/released-texts.ts"

const phrases: Readonly<Record<string, (subject: string, target: string) => string>> = {
  "service-start": (service) => `start ${service}`,
  "service-stop": (service) => `stop ${service}`,
  "service-cleanup": (service) => `clear the failures of ${service}`,
  "service-automatic": (service) => `let the cluster manage ${service}`,
  "service-manual": (service) => `leave ${service} to an operator`,
  "service-remove": (service) => `remove ${service}`,
  "service-move": (service, node) => `move ${service} to ${node}`,
  "service-accept-loss": (service, node) => `promote ${service} on ${node} and accept the loss of data`,
  "ticket-move": (ticket, site) => `move ticket ${ticket} to ${site}`,
  "node-standby": (node) => `put ${node} in standby`,
  "node-online": (node) => `take ${node} out of standby`,
  "fence-confirm": (node) => `treat ${node} as switched off`,
  "maintenance-on": (...words) => `put ${words.join(" ").trim()} in maintenance`,
  "maintenance-off": (...words) => `take ${words.join(" ").trim()} out of maintenance`,
  "key-leave-out": (node) => `leave ${node} out of the key rotation`,
  "key-rotate": () => "rotate the ring key",
  "witness-accept": () => "trust the current witness",
  "quorum-force": (off) => `force quorum without ${off}`,
  "witness-reclaim": () => "reclaim this node's key at the witness",
  "cluster-end": () => "end the cluster, and keep its services running",
  "watchdog-test": () => "let the watchdog reset this node as a test",
  "machine-adopt": () => "bind this node to this machine",
}

/** `move web to n2` for `service-move web n2`. An unknown command stays as it is. */
export function commandPhrase(recorded: string): string {
  const { kind, subject, target } = recordedCommand(recorded)
  if (kind === "configure") return `change the configuration${recorded.slice(kind.length)}`
  return (Object.hasOwn(phrases, kind) ? phrases[kind]?.(subject, target) : undefined) ?? recorded
}
