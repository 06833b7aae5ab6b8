// A unit that starts a guest, on a node that has no tap device or other interface of that guest (SPEC GB8).

import { afterAll, expect, it } from "vitest"
import { controlGroup, startSystemd } from "../../support/drivers/entries.ts"
import { timeout, useLab } from "../lab.ts"

const nodes = ["n1", "n2", "n3"]
const sites = [{ name: "main", nodes }]

const unit = `[Unit]
DefaultDependencies=no
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=-/nonexistent/virsh start mail`

const lab = useLab({
  name: "ungated-guest",
  sites,
  hasWitness: false,
  machines: { sites, overlays: { "/run": ["*"] }, setup: "mount -t cgroup2 none /sys/fs/cgroup" },
  services: [
    {
      name: "mail",
      keys: { proof: "gate", nodes: ["n1"] },
      resources: [
        { kind: "ip", name: "address", address: "10.97.0.50/32", device: "eth0" },
        { kind: "systemd", name: "guest", unit: "mail.service" },
      ],
    },
  ],
  companions: async ({ machines }) => {
    const machine = machines.of("n1")
    await machine.turnOn()
    await startSystemd(machine)
    machine.run("sh", "-ec", 'printf "%s\\n" "$0" >/run/units/mail.service; systemctl daemon-reload', unit)
  },
})

afterAll(async () => {
  await lab.cluster.turnOff(...nodes)
  lab.machines.of("n1").run("find", controlGroup, "-type", "d", "-delete")
})

it("[GB8] a unit's guest is reported although the node shows no interface of it", async () => {
  await expect
    .poll(async () => (await lab.statusOf(lab.agent("n3"))).services.find(({ name }) => name === "mail"), {
      timeout,
    })
    .toMatchObject({ state: "running", impairment: { detail: expect.stringContaining("starts a guest") } })
})
