/** SPEC GB1.1 and GB8.3: guests, and what script files start. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, onTestFinished, test } from "vitest"
import { kinds } from "../../../node-agent/resources/kinds.ts"
import { scriptedBy } from "../../../node-agent/resources/scripted.ts"
import { hazardRefusals, whyDisabled } from "../../../protocol/configuration/checks/hazards.ts"
import { accepted, oneSite, type Plain, parse, service } from "../../support/config-builder.ts"

function clusterWith(program: Plain) {
  const resource = [
    { name: "program", ...program },
    { kind: "ip", name: "ip", address: "10.0.0.50/24" },
  ]
  return accepted(parse({ ...oneSite(), service: [service("web", { proof: "gate", resource })] }))
}

const command = (line: string) => ({ kind: "command", start: line.split(" "), stop: ["/bin/true"] })
const foundIn = (program: Plain) => clusterWith(program).services[0]?.resources.map(scriptedBy)[0]

function foundInScript(text: string) {
  const folder = mkdtempSync(join(tmpdir(), "scripted-"))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const path = join(folder, "notify")
  writeFileSync(path, `#!/bin/bash\n${text.replaceAll("SELF", path)}`)
  return foundIn({ kind: "command", start: [path, "MASTER"], stop: [path, "BACKUP"] })
}

test.each([
  ...["VirtualDomain", "Xen", "lxc"].map((type) => ({ kind: "ocf", agent: `ocf:heartbeat:${type}` })),
  ...["virsh start mail", "qm start 100", "pct start 101", "lxc-start -n mail", "qemu-kvm -daemonize"].map(
    (line) => command(`/usr/bin/${line}`),
  ),
  { kind: "systemd", unit: "pve-container@101.service" },
])("[GB1] the gate is refused for the new guest %j, and an existing one is reported", (program) => {
  const config = clusterWith(program)
  expect(hazardRefusals(undefined, config, kinds).join()).toContain("cannot fence the guest")
  expect(hazardRefusals(config, config, kinds)).toEqual([])
  expect(whyDisabled(config, kinds, "web")).toBeUndefined()
  expect(foundIn(program)?.guest).toBeDefined()
})

test.each(["virsh net-start default", "pct exec 101 systemctl start nginx"])(
  "[GB1] %s is no guest",
  (line) => {
    expect(hazardRefusals(undefined, clusterWith(command(`/usr/bin/${line}`)), kinds)).toEqual([])
  },
)

test.each([
  ["# it's the mail server\nif true; then sudo timeout 30 virsh start mail; fi", { guest: "virsh" }],
  ["sudo -u vbox VBoxManage startvm mail", { guest: "VBoxManage" }],
  ["runuser -u guests -- lxc-start -n mail", { guest: "lxc-start" }],
  [
    'U=kea\ncase $1 in MASTER) systemctl start "$U" >/dev/null;; *) service $U stop >/dev/null;; esac',
    { units: ["kea.service"] },
  ],
  [
    'D="docker container"\n$D start \\\n dns\n$D stop dns',
    { containers: [{ words: ["docker", "container", "start", "dns"] }] },
  ],
  ["cd /srv/dns && docker compose up -d\ndocker compose down", { containers: [{ directory: "/srv/dns" }] }],
])("[GB8] the script %j starts %j", (text, expected) => {
  expect(foundInScript(text)).toMatchObject(expected)
})

test.each([
  "nginx -t && systemctl reload nginx || systemctl restart haproxy",
  '# virsh start mail\nlogger "failed; virsh start mail"\nvirsh list',
  "docker restart proxy; docker stop other; docker exec other nginx start",
  "SELF; SELF",
])("[GB8] the script %j starts nothing of its own", (text) => {
  expect(foundInScript(text)).toEqual({ guest: undefined, units: [], containers: [] })
})
