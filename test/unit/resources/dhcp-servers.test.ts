/** SPEC GB1: DHCP servers that the configuration names. */

import { expect, test } from "vitest"
import { warningsOf } from "../../../node-agent/cli/config/warnings.ts"
import { kinds } from "../../../node-agent/resources/kinds.ts"
import { hazardRefusals, whyDisabled } from "../../../protocol/configuration/checks/hazards.ts"
import { accepted, oneSite, type Plain, parse, service } from "../../support/config-builder.ts"

function clusterWith(server: Plain, proof = "gate") {
  const resource = [
    { kind: "ip", name: "ip", address: "10.0.0.50/24" },
    { name: "server", ...server },
  ]
  return accepted(parse({ ...oneSite(), service: [service("lan", { proof, resource })] }))
}

const shell = (start: string, stop = "true") => ({
  kind: "command",
  start: ["/bin/sh", "-c", start],
  stop: ["/bin/sh", "-c", stop],
})

test.each([
  { kind: "systemd", unit: "isc-dhcp-server.service" },
  { kind: "systemd", unit: "dhcpd4@eth0.service" },
  { kind: "ocf", agent: "ocf:heartbeat:dhcpd" },
  { kind: "command", start: ["/usr/sbin/udhcpd"], stop: ["/bin/true"] },
  shell("touch /run/leases; LANG=C exec /usr/sbin/dhcpd -q eth0"),
  shell("systemctl restart dhcpd", "service dhcpd stop"),
])("[GB1] the gate is not accepted as the fencing of %j", (server) => {
  const config = clusterWith(server)
  expect(whyDisabled(config, kinds, "lan")).toContain("cannot fence a DHCP server")
  expect(warningsOf(config).join()).toContain('Set proof = "watchdog"')
  expect(hazardRefusals(undefined, config, kinds)).toHaveLength(1)
  expect(whyDisabled(clusterWith(server, "operator"), kinds, "lan")).toBeUndefined()
})

test.each([
  { kind: "systemd", unit: "dhcpd-exporter.service" },
  shell("f=/run/dhcpd; touch /run/dhcpd"),
  shell("logger 'started; dhcpd is elsewhere'"),
  shell("/usr/sbin/dhcpd -t"),
  shell("systemctl restart dhcpd", "systemctl restart dhcpd"),
])("[GB1] %j starts no DHCP server of its own", (server) => {
  expect(whyDisabled(clusterWith(server), kinds, "lan")).toBeUndefined()
})
