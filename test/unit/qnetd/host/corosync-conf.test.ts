import { describe, expect, it } from "vitest"
import {
  readCorosyncConf,
  withDevice,
  withoutDevice,
} from "../../../../node-agent/qnetd/host/corosync-conf.ts"

/** As Proxmox writes it, with a `two_node` that it never sets. */
const proxmox = `logging {
  debug: off
}

nodelist {
  node {
    name: pve1
    nodeid: 1
    quorum_votes: 1
    ring0_addr: 192.0.2.11
  }
  # the second one
  node {
    nodeid: 2
    ring0_addr: 192.0.2.12
  }
}

quorum {
  provider: corosync_votequorum
  two_node: 1
}

totem {
  cluster_name: office
  config_version: 2
  interface {
    linknumber: 0
  }
}
`
const textOf = (result: ReturnType<typeof withDevice>): string => {
  if (result.kind === "error") throw new Error(result.error)
  return result.value
}

describe("corosync.conf", () => {
  it("names the cluster and its nodes", () => {
    const nodes = [
      { id: 1, name: "pve1" },
      { id: 2, name: "192.0.2.12" },
    ]
    expect(readCorosyncConf(proxmox)).toEqual({ kind: "ok", value: { cluster: "office", nodes } })
  })

  it.each([
    ["", "totem has no cluster_name, which corosync-qdevice needs"],
    [proxmox.replace("nodeid: 2", ""), "node 192.0.2.12 needs a nodeid from 1 to 65535"],
    ["totem {\n cluster_name: a\n}", "found 0 nodes in nodelist, expected at least two"],
  ])("that is not enough is refused", (text, error) => {
    expect(readCorosyncConf(text)).toEqual({ kind: "error", error })
  })

  it("gets the device, and a higher version", () => {
    const changed = textOf(withDevice(proxmox, { algorithm: "ffsplit" }))
    expect(changed).toContain(`quorum {
  provider: corosync_votequorum
  # two_node: 1
  device {
    model: net
    votes: 1
    net {
      host: 127.0.0.1
      algorithm: ffsplit
      tls: off
    }
  }
}
`)
    expect(changed).toContain("config_version: 3")
  })

  it("is as before without the device, at a higher version", () => {
    for (const algorithm of ["ffsplit", "lms"] as const) {
      const removed = textOf(withoutDevice(textOf(withDevice(proxmox, { algorithm }))))
      expect(removed).toBe(proxmox.replace("config_version: 2", "config_version: 4"))
    }
  })

  it("with CR LF is read and edited alike, and keeps its line ends", () => {
    const crlf = (text: string): string => text.replaceAll("\n", "\r\n")
    const changed = textOf(withDevice(proxmox, { algorithm: "ffsplit" }))
    expect(readCorosyncConf(crlf(proxmox))).toEqual(readCorosyncConf(proxmox))
    expect(textOf(withDevice(crlf(proxmox), { algorithm: "ffsplit" }))).toBe(crlf(changed))
    expect(textOf(withoutDevice(crlf(changed)))).toBe(crlf(textOf(withoutDevice(changed))))
  })

  it("has one device at most", () => {
    const changed = textOf(withDevice(proxmox, { algorithm: "lms" }))
    expect(withDevice(changed, { algorithm: "lms" }).kind).toBe("error")
    expect(withoutDevice(proxmox)).toEqual({ kind: "error", error: "quorum has no device" })
  })
})
