import { describe, expect, it } from "vitest"
import {
  readCorosyncConf,
  withDevice,
  withoutDevice,
  withTwoNode,
  withUpdatedDevice,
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
      { id: 1, name: "pve1", address: "192.0.2.11" },
      { id: 2, name: "192.0.2.12", address: "192.0.2.12" },
    ]
    expect(readCorosyncConf(proxmox)).toMatchObject({
      kind: "ok",
      value: { cluster: "office", nodes, version: 2n, waitsForAll: false },
    })
  })

  it.each([
    ["", "totem has no cluster_name, which corosync-qdevice needs"],
    [proxmox.replace("nodeid: 2", ""), "node 192.0.2.12 needs a nodeid from 1 to 65535"],
    ["totem {\n cluster_name: a\n}", "found no node in nodelist, expected at least one"],
  ])("that is not enough is refused", (text, error) => {
    expect(readCorosyncConf(text)).toEqual({ kind: "error", error })
  })

  it("gets the device, and a higher version", () => {
    const changed = textOf(withDevice(proxmox, { algorithm: "ffsplit", witness: "w-1" }))
    expect(changed).toContain(`quorum {
  provider: corosync_votequorum
  device {
    model: net
    votes: 1
    net {
      host: 127.0.0.1
      port: 5423
      algorithm: ffsplit
      tls: off
      quorumbeat_witness: w-1
      quorumbeat_replaces: two_node
    }
  }
}
`)
    expect(changed).toContain("config_version: 3")
  })

  it("is as before without the device, at a higher version", () => {
    for (const algorithm of ["ffsplit", "lms"] as const) {
      const removed = textOf(withoutDevice(textOf(withDevice(proxmox, { algorithm, witness: "w-1" }))))
      expect(removed).toBe(proxmox.replace("config_version: 2", "config_version: 4"))
    }
  })

  it("with CR LF is read and edited alike, and keeps its line endings", () => {
    const crlf = (text: string): string => text.replaceAll("\n", "\r\n")
    const changed = textOf(withDevice(proxmox, { algorithm: "ffsplit", witness: "w-1" }))
    expect(readCorosyncConf(crlf(proxmox))).toEqual(readCorosyncConf(proxmox))
    expect(textOf(withDevice(crlf(proxmox), { algorithm: "ffsplit", witness: "w-1" }))).toBe(crlf(changed))
    expect(textOf(withoutDevice(crlf(changed)))).toBe(crlf(textOf(withoutDevice(changed))))
  })

  it.each([
    { before: "", after: "", net: "algorithm: ffsplit", updated: "algorithm: ffsplit\n\t\tport: 5423" },
    {
      before: "",
      after: "",
      net: "port: 5403\n\t\talgorithm: lms",
      updated: "port: 5423\n\t\talgorithm: lms",
    },
    { before: "", after: "", net: "port: 6000\n\t\tquorumbeat_witness: old", updated: "port: 6000" },
    ...["", "\tvotes: 1\n"].map((before) => {
      const [net, updated] = ["port: 1\n\t\talgorithm: 2nodelms", "port: 1\n\t\talgorithm: ffsplit"]
      return { before, after: "\tvotes: 1\n", net, updated }
    }),
  ])("with $net is updated, and everything else stays", ({ before, after, net, updated }) => {
    const file = (votes: string, lines: string): string =>
      proxmox.replace("  two_node: 1\n", `device {\n\tmodel: net\n${votes}\tnet {\n\t\t${lines}\n\t}\n}\n`)
    const update = (text: string): string => {
      const read = readCorosyncConf(text)
      if (read.kind === "error" || read.value.device === undefined) throw new Error("no device")
      return textOf(withUpdatedDevice(text, read.value.device, "w-1"))
    }
    const changed = update(file(before, net))
    const expected = file(after, `${updated}\n\t\tquorumbeat_witness: w-1`)
    expect(changed).toBe(expected.replace("config_version: 2", "config_version: 3"))
    expect(update(changed)).toBe(changed)
    expect(update(file(before, net).replaceAll("\n", "\r\n"))).toBe(changed.replaceAll("\n", "\r\n"))
  })

  it.each([
    ["192.0.2.13", "error"],
    ["qnetd.example", "error"],
    ["localhost", "ok"],
    ["::1", "ok"],
  ])("with port 5403 of %s is updated only if that is this machine", (host, kind) => {
    const text = proxmox.replace("  two_node: 1\n", `device {\nmodel: net\nnet {\nhost: ${host}\n}\n}\n`)
    const read = readCorosyncConf(text)
    if (read.kind === "error" || read.value.device === undefined) throw new Error("no device")
    expect(withUpdatedDevice(text, read.value.device, "w-1").kind).toBe(kind)
  })

  it("has one device at most", () => {
    const changed = textOf(withDevice(proxmox, { algorithm: "lms", witness: undefined }))
    expect(withDevice(changed, { algorithm: "lms", witness: undefined }).kind).toBe("error")
    expect(withoutDevice(proxmox)).toEqual({ kind: "error", error: "quorum has no device" })
  })
})

it.each([
  "auto_tie_breaker: 1",
  "last_man_standing: 1",
  "allow_downscale: 1",
  "expected_votes: 2",
  "wait_for_all: 1",
])("no device is added beside %s, with which Corosync would not start or no node would take over", (line) => {
  const added = (option: string) =>
    withDevice(proxmox.replace("quorum {\n", `quorum {\n  ${option}\n`), { algorithm: "lms", witness: "w-1" })
  expect(added(line)).toEqual({ kind: "error", error: expect.stringContaining(line.split(":")[0] ?? "") })
  expect(added(`# ${line}`).kind).toBe("ok")
  expect(added(line.replace(/\d/, "0")).kind).toBe("ok")
})

it.each([
  ["quorum_votes: 1", "quorum_votes: 2", "quorum_votes: 2"],
  ["quorum_votes: 1", "quorum_votes: 0", "quorum_votes: 0"],
  ["quorum_votes: 1", "quorum_votes: 10", "quorum_votes: 10"],
  ["two_node: 1", "expected_votes: 5", "expected_votes"],
  ["provider: corosync_votequorum", "", "corosync_votequorum"],
])("no device is added if %j becomes %j", (line, other, named) => {
  const added = withDevice(proxmox.replace(line, other), { algorithm: "ffsplit", witness: "w-1" })
  expect(added).toEqual({ kind: "error", error: expect.stringContaining(named) })
})

it.each(["two_node: 1", "# two_node: 1", "two_node: 0"])(
  "[QD18] `%s` is as before after a removal",
  (line) => {
    const before = proxmox.replace("two_node: 1", line).replace("  config_version: 2\n", "")
    const added = textOf(withDevice(withTwoNode(before, false), { algorithm: "ffsplit", witness: "w-1" }))
    const withoutComments = (text: string): string => text.replace(/^ *#.*\n/gm, "")
    expect(withTwoNode(textOf(withoutDevice(added, { restoresTwoNode: false })), true)).toBe(before)
    expect(textOf(withoutDevice(withoutComments(added)))).toBe(withoutComments(before))
  },
)

it("two_node does not return to a cluster that has grown", () => {
  const changed = textOf(withDevice(proxmox, { algorithm: "ffsplit", witness: "w-1" }))
  const grown = changed.replace("nodelist {\n", "nodelist {\n  node {\n    nodeid: 3\n  }\n")
  expect(textOf(withoutDevice(grown))).not.toMatch(/^ *two_node/m)
})
