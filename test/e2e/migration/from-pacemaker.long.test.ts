// The commands of docs/how-to/migrate/keepalived-pacemaker.md replace a running pair of Debian's Pacemaker, and go back, while a client watches.

import { afterAll, beforeAll, describe, expect, it } from "vitest"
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

const configuration = `<configuration>
  <crm_config>
    <cluster_property_set id="cib-bootstrap-options">
      <nvpair id="stonith" name="stonith-enabled" value="false"/>
    </cluster_property_set>
  </crm_config>
  <resources>
    <group id="web">
      <primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2">
        <instance_attributes id="address-attributes">
          <nvpair id="address-ip" name="ip" value="10.0.0.50"/>
          <nvpair id="address-netmask" name="cidr_netmask" value="24"/>
        </instance_attributes>
        <operations><op id="address-monitor" name="monitor" interval="10s" timeout="20s"/></operations>
      </primitive>
      <primitive id="nginx" class="systemd" type="nginx">
        <operations><op id="nginx-monitor" name="monitor" interval="10s" timeout="100s"/></operations>
      </primitive>
    </group>
  </resources>
  <constraints><rsc_location id="web-on-a1" rsc="web" node="a1" score="50"/></constraints>
  <rsc_defaults>
    <meta_attributes id="defaults"><nvpair id="sticky" name="resource-stickiness" value="100"/></meta_attributes>
  </rsc_defaults>
</configuration>
`

const bothOnline = () => a1.until("crm_mon -1 | grep -F 'Online: [ a1 a2 ]'")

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
  a1.write("/etc/web.xml", configuration)
  await a1.must("cibadmin --modify --allow-create --xml-file /etc/web.xml; crm_verify --live-check")
  watch.start({ nginx: (node) => node.peek("root/run/nginx.pid") !== undefined })
  await watch.servedBy("a1")
}, timeout)

afterAll(() => lab.end())

describe("from Pacemaker", { timeout }, () => {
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
