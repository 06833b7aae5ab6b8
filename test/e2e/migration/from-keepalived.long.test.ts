// The commands of docs/how-to/migrate/keepalived-pacemaker.md replace a running pair of Debian's keepalived, and go back, while a client watches.

import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { waitFor } from "../../support/cluster/waiting.ts"
import { blocksAt, CutOver } from "../../support/pages/cut-over.ts"

const timeout = 600_000
const [importing, stopBackup, cutOver] = blocksAt("## From keepalived")
const back = blocksAt("### Go back to keepalived")
const lab = await CutOver.create("from-keepalived", {
  copied: ["openssh-server"],
  configured: ["keepalived"],
})
const { a1, a2, watch } = lab

const configuration = (priority: number): string => `global_defs {
  script_user root
  enable_script_security
}
vrrp_script nginx_answers {
  script "/usr/bin/curl -fs -o /dev/null http://127.0.0.1/"
  interval 2
  fall 2
  rise 2
  weight -20
}
vrrp_instance web {
  state BACKUP
  interface eth0
  virtual_router_id 51
  priority ${priority}
  advert_int 1
  virtual_ipaddress {
    10.0.0.50/24
  }
  track_script {
    nginx_answers
  }
}
`

beforeAll(async () => {
  await lab.start()
  await lab.allowSsh()
  for (const [index, node] of [a1, a2].entries()) {
    node.write("/etc/keepalived/keepalived.conf", configuration(110 - 10 * index))
    await node.must("keepalived -t; systemctl start keepalived")
    await a1.until("ip address | grep 10.0.0.50")
  }
  watch.start()
  await watch.servedBy("a1")
}, timeout)

afterAll(() => lab.end())

describe("from keepalived", { timeout }, () => {
  it("the watch notices a second owner", async () => {
    await a2.must("ip address add 10.0.0.50/32 dev lo")
    await waitFor({ what: "an overlap", limit: 10_000 }, () => watch.takeOverlaps()[0])
    await a2.must("ip address delete 10.0.0.50/32 dev lo")
    watch.takeOverlaps()
  })

  it("the cluster is built while keepalived serves", async () => {
    await lab.timed("keepalived, import and build", "a1", async () => {
      await lab.follow(importing)
      await lab.buildCluster()
    })
  })

  it("a cut-over is refused while keepalived has the address", async () => {
    await lab.refusesCutOver()
  })

  it("the cut-over gives the address to the cluster", async () => {
    await lab.timed("keepalived, cut-over", "a1", () => lab.follow(stopBackup, cutOver))
    await lab.survivesNextFailure()
    expect(await lab.states("is-active", "nginx")).toEqual(["active", "active"])
  })

  it("the imported script moves the address, and the priorities bring it back", async () => {
    await lab.timed("keepalived, nginx stops", "a2", () => a1.must("systemctl stop nginx"))
    await lab.timed("keepalived, failback", "a1", () => a1.must("systemctl start nginx"))
  })

  it("the address fails over, and keepalived does not return with the node", async () => {
    await lab.survivesNextFailure()
    await lab.timed("keepalived, power cut afterwards", "a2", () => a1.cutPower())
    await a1.turnOn()
    await watch.servedBy("a1")
    await lab.survivesNextFailure()
    expect(await lab.states("is-active", "keepalived")).toEqual(["inactive", "inactive"])
  })

  it("keepalived takes over again, and fails over as before", async () => {
    await lab.timed("keepalived, way back", "a1", () => lab.follow(...back))
    await a1.must("systemctl stop keepalived")
    await watch.servedBy("a2")
    await a1.must("systemctl start keepalived")
    await watch.servedBy("a1")
    // When keepalived preempts, both of its nodes have the address for a moment.
    watch.takeOverlaps()
  })

  it("a second attempt works, and so does the way back without `config apply`", async () => {
    await lab.timed("keepalived, second cut-over", "a1", () => lab.follow(stopBackup, cutOver))
    await lab.timed("keepalived, way back by stopping the agents", "a1", async () => {
      for (const node of [a2, a1]) await node.must("systemctl disable --now quorumbeat")
      await lab.follow(back.at(-1))
    })
  })
})
