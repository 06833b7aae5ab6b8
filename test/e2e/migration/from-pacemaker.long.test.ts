// The commands of docs/how-to/migrate/keepalived-pacemaker.md replace a running pair of Debian's Pacemaker, and go back, while a client watches.

import { setTimeout as sleep } from "node:timers/promises"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { nginxConfiguration } from "../../support/migration/compared-cibs.ts"
import { blocksAt, CutOver } from "../../support/pages/cut-over.ts"

const timeout = 600_000
const [importing, chooseGate, stopPassive, cutOver, stopCorosync] = blocksAt("## From Pacemaker")
const back = blocksAt("### Go back to Pacemaker")
const lab = await CutOver.create("from-pacemaker", {
  copied: ["corosync", "pacemaker", "pacemaker-cli-utils", "dbus", "debianutils"],
  configured: ["dbus-system-bus-common", "pacemaker-common"],
})
const { a1, a2, watch } = lab

const member = (id: number): string => `node {\nring0_addr: 10.0.0.${id}\nname: a${id}\nnodeid: ${id}\n}`

/** The containers share this machine's scheduler and control groups, which `system` leaves alone. */
const corosync = `totem {\nversion: 2\ncluster_name: office\ntransport: knet\n}
nodelist {\n${member(1)}\n${member(2)}\n}
quorum {\nprovider: corosync_votequorum\ntwo_node: 1\n}
system {\nsched_rr: no\nmove_to_root_cgroup: no\n}
logging {\nto_syslog: yes\n}
`

const bothOnline = () => a1.until("crm_mon -1 | grep -F 'Online: [ a1 a2 ]'")

/** The address moves with nginx, and stays on a2 when the unit can start nowhere. The unit is then repaired. */
async function failStarts(): Promise<void> {
  const dropIn = "/etc/systemd/system/nginx.service.d/broken.conf"
  const hasAddress = "ip -o address | grep -F 10.0.0.50/"
  for (const node of [a1, a2]) {
    await node.until(`${hasAddress} && systemctl is-active nginx`)
    // Pacemaker would take a crash right after the start for a failed start.
    await sleep(5_000)
    node.write(dropIn, "[Service]\nExecStartPre=\nExecStartPre=/bin/sh -c 'touch /run/tried; exit 1'\n")
    await node.must("rm -f /run/tried; systemctl daemon-reload; systemctl kill --signal=KILL nginx")
    await node.until("test -e /run/tried")
  }
  await a2.must(`for each in $(seq 30); do ${hasAddress} || exit 1; sleep 0.5; done`)
  expect(await lab.states("is-active", "nginx")).not.toContain("active")
  for (const node of [a1, a2]) await node.must(`rm -f ${dropIn}; systemctl daemon-reload`)
}

beforeAll(async () => {
  await lab.start()
  for (const node of [a1, a2]) {
    node.write("/etc/corosync/corosync.conf", corosync)
    // The OCF agents call it, and the image has no alternatives.
    await node.must("ln -s which.debianutils /usr/bin/which")
    await node.must(
      "systemctl disable --now nginx; systemctl start dbus; systemctl enable --now corosync pacemaker",
    )
  }
  await bothOnline()
  a1.write("/etc/web.xml", nginxConfiguration)
  await a1.must("cibadmin --modify --allow-create --xml-file /etc/web.xml; crm_verify --live-check")
  watch.start({ nginx: (node) => node.peek("root/run/nginx.pid") !== undefined })
  await watch.servedBy("a1")
}, timeout)

afterAll(() => lab.end())

describe("from Pacemaker", { timeout }, () => {
  it("Pacemaker keeps the address when the unit cannot start", async () => {
    await failStarts()
    await a1.must("crm_resource --cleanup --resource nginx --node a1")
    await watch.servedBy("a1")
    await a1.must("crm_resource --cleanup --resource nginx")
    await a2.must("systemctl reset-failed")
  })

  it("the cluster is built while Pacemaker serves", async () => {
    await lab.timed("Pacemaker, import and build", "a1", async () => {
      await lab.follow(importing)
      expect(await a1.must("cat draft.toml")).toContain('proof = "watchdog"')
      await lab.follow(chooseGate)
      await lab.buildCluster()
    })
  })

  it("a cut-over is refused while Pacemaker has the address", async () => {
    await lab.refusesCutOver()
  })

  it("the cut-over gives the address and nginx to the cluster", async () => {
    await lab.timed("Pacemaker, cut-over", "a1", () => lab.follow(stopPassive, cutOver, stopCorosync))
    await lab.survivesNextFailure()
    expect(await lab.states("is-active", "nginx")).toEqual(["active", "inactive"])
  })

  it("an interrupted way back succeeds only once the service has stopped, and an interrupted cut-over can be repeated", async () => {
    const slow = "/etc/systemd/system/nginx.service.d/slow.conf"
    a1.write(slow, "[Service]\nExecStop=\nExecStop=/bin/sleep 8\nTimeoutStopSec=20\n")
    await a1.must("systemctl daemon-reload")
    await lab.interruptAndRepeat(back[1], "stopping web")
    expect(await lab.states("is-active", "nginx")).toEqual(["inactive", "inactive"])
    await a1.must(`rm ${slow}; systemctl daemon-reload`)
    await lab.interruptAndRepeat(cutOver, "+ service web")
    await watch.servedBy("a1")
    await lab.survivesNextFailure()
    expect(watch.takeOverlaps()).toEqual([])
  })

  it("the cluster keeps the address too when the unit cannot start", async () => {
    await failStarts()
    await a1.must("quorumbeat service cleanup web")
    await a1.until("quorumbeat service move web a1 --once")
    await watch.servedBy("a1")
    await lab.survivesNextFailure()
  })

  it("the service fails over, and Pacemaker does not return with the node", async () => {
    await lab.timed("Pacemaker, power cut afterwards", "a2", () => a1.cutPower())
    await a1.turnOn()
    await lab.survivesNextFailure()
    for (const unit of ["pacemaker", "corosync"])
      expect(await lab.states("is-active", unit)).toEqual(["inactive", "inactive"])
  })

  it("Pacemaker takes over again, on another node than the cluster last had, and moves the service", async () => {
    await lab.timed("Pacemaker, way back", "a1", () => lab.follow(...back))
    await bothOnline()
    await lab.timed("Pacemaker, its own switchover", "a2", () => a1.must("crm_standby --node a1 --update on"))
  })
})
