import { mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest"
import { qnetd } from "../../../node-agent/cli/qnetd/qnetd.ts"
import { proxmoxGuests } from "../../../node-agent/cli/qnetd/route.ts"
import { checkSbd } from "../../../node-agent/cli/qnetd/sbd.ts"
import { temporaryDirectory } from "../control/fixtures.ts"

const corosync = `totem {
  cluster_name: office
}
nodelist {
  node {
    nodeid: 1
  }
  node {
    nodeid: 2
  }
}
quorum {
  provider: corosync_votequorum
}
`

let programs: string

// The commands must not find the Corosync of the machine that runs the tests.
beforeEach(() => {
  programs = temporaryDirectory()
  vi.stubEnv("PATH", programs)
})

afterEach(() => vi.unstubAllEnvs())

/** Stand-ins for the tools of a running Corosync. */
function runningWith(members: readonly number[], flags: string): void {
  const joined = members.map((id) => `runtime.members.${id}.status (str) = joined`)
  const outputs = {
    "corosync-cmapctl": ["totem.cluster_name (str) = office", ...joined].join("\n"),
    corosync: "",
    "corosync-quorumtool": `Flags: ${flags}`,
  }
  for (const [name, output] of Object.entries(outputs))
    writeFileSync(join(programs, name), `#!/bin/sh\necho '${output}'\n`, { mode: 0o755 })
}

describe("quorumbeat qnetd", () => {
  it.each<[readonly string[], string]>([
    [["register"], "--url is missing"],
    [
      ["register", "--url", "http://witness.example", "--credential-file", "none"],
      "--url http://witness.example: expected an https:// address",
    ],
    [["device"], "ACTION is missing (expected add, update or remove)"],
    [["device", "change"], "unknown action `change` (expected add, update or remove)"],
    [["device", "add", "--algorithm", "test"], "--algorithm test: expected ffsplit or lms"],
    [["device", "update", "--algorithm", "ffsplit"], "unknown option `--algorithm`"],
    [["setup", "qbq1abc"], "expected an invitation"],
    [["setup", "qbw1.abc"], "truncated"],
    [["install"], "TOKEN is missing"],
    [["install", "TOKEN"], "a token begins with qbq1"],
    [["--config-dir", "/nonexistent"], "/nonexistent: no cluster file found"],
    [["start"], "unknown action `start`"],
  ])("%j is wrong use", async (parameters, message) => {
    // These first check that they may write, and only root may write to the default folder.
    const folder = ["register", "install"].includes(parameters[0] ?? "") ? ["--config-dir", programs] : []
    await expect(qnetd.run([...parameters, ...folder])).rejects.toMatchObject({
      status: 2,
      message: expect.stringContaining(message),
    })
  })

  it("adds the device to a file and removes it", async () => {
    const file = join(temporaryDirectory(), "corosync.conf")
    writeFileSync(file, corosync)
    expect(await qnetd.run(["device", "add", "--corosync-conf", file])).toBe(0)
    expect(readFileSync(file, "utf8")).toContain("host: 127.0.0.1")
    await expect(qnetd.run(["device", "add", "--corosync-conf", file])).rejects.toMatchObject({ status: 1 })
    expect(await qnetd.run(["device", "remove", "--corosync-conf", file])).toBe(0)
    expect(readFileSync(file, "utf8")).toBe(corosync)
  })

  it("changes the votes only while all nodes are online, and keeps the file's mode", async () => {
    const file = join(temporaryDirectory(), "corosync.conf")
    writeFileSync(file, corosync, { mode: 0o600 })
    for (const action of ["add", "remove"]) {
      const run = () => qnetd.run(["device", action, "--corosync-conf", file])
      const before = readFileSync(file, "utf8")
      runningWith([1], "Quorate")
      await expect(run()).rejects.toThrow(/all nodes must be online .* does not report node 2/)
      expect(readFileSync(file, "utf8")).toBe(before)
      runningWith([1, 2], "Quorate")
      expect(await run()).toBe(0)
    }
    expect(statSync(file).mode & 0o777).toBe(0o600)
  })

  it("adds no device while Corosync runs with an option that the file no longer has", async () => {
    const file = join(temporaryDirectory(), "corosync.conf")
    writeFileSync(file, corosync)
    runningWith([1, 2], "Quorate AutoTieBreaker")
    await expect(qnetd.run(["device", "add", "--corosync-conf", file])).rejects.toThrow(/auto_tie_breaker/)
  })

  it("writes no file that Corosync rejects", async () => {
    const file = join(temporaryDirectory(), "corosync.conf")
    writeFileSync(file, corosync)
    runningWith([1, 2], "Quorate")
    writeFileSync(join(programs, "corosync"), "#!/bin/sh\necho parse error >&2; exit 8\n")
    await expect(qnetd.run(["device", "add", "--corosync-conf", file])).rejects.toThrow(
      /rejects .*parse error/,
    )
    expect(readFileSync(file, "utf8")).toBe(corosync)
  })

  it("treats several quorum sections as one, as Corosync does", async () => {
    const file = join(temporaryDirectory(), "corosync.conf")
    const add = (second: string) => {
      writeFileSync(file, `${corosync}quorum {\n${second}\n}\n`)
      return qnetd.run(["device", "add", "--corosync-conf", file])
    }
    await expect(add("auto_tie_breaker: 1")).rejects.toThrow(/auto_tie_breaker/)
    await expect(add("device {\nmodel: net\n}")).rejects.toThrow(/has a device already/)
    await add("two_node : 1")
    expect(readFileSync(file, "utf8")).toContain("quorumbeat_replaces: two_node")
  })

  it("adds no device if sbd would reset the node", () => {
    expect(() => checkSbd("#SBD_DEVICE=/dev/sdb\n")).toThrow(/watchdog timeout of 5 s/)
    expect(() => checkSbd('SBD_DEVICE=""\nSBD_WATCHDOG_TIMEOUT=30\n')).toThrow(/of 30 s/)
    expect(checkSbd('SBD_WATCHDOG_TIMEOUT="35"\n')).toEqual([])
    expect(checkSbd('SBD_DEVICE="/dev/sdb"\n')).toEqual([expect.stringContaining("sbd is running")])
  })

  it("knows Proxmox's guests by their current MAC and IP addresses", () => {
    const nodes = temporaryDirectory()
    const files = {
      "pve1/qemu-server/100.conf":
        "name: opnsense\nnet0: virtio=BC:24:11:00:00:01,bridge=vmbr0\n[old]\nnet0: e1000=BC:24:11:00:00:09\n",
      "pve2/lxc/101.conf":
        "hostname: pihole\nnet0: name=eth0,gw=192.0.2.1,hwaddr=BC:24:11:00:00:02,ip=192.0.2.53/24,ip6=dhcp\n",
    }
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(nodes, name)), { recursive: true })
      writeFileSync(join(nodes, name), text)
    }
    expect(proxmoxGuests(nodes)).toEqual([
      { title: "the guest 100 (opnsense) on pve1", addresses: ["bc:24:11:00:00:01"] },
      { title: "the guest 101 (pihole) on pve2", addresses: ["bc:24:11:00:00:02", "192.0.2.53"] },
    ])
  })
})
