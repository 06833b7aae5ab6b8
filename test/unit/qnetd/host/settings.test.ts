// SPEC QD19: settings that differ between the file, Corosync and corosync-qdevice. The service is real. Corosync's
// two tools are scripts that print a file, and corosync-qdevice is a replay of its messages.

import { once } from "node:events"
import { readFileSync, rmSync, writeFileSync } from "node:fs"
import { type AddressInfo, connect, createServer, type Socket } from "node:net"
import { join } from "node:path"
import { expect, it, onTestFinished, vi } from "vitest"
import { judgeVote } from "../../../../node-agent/cli/qnetd/verdict.ts"
import { RightsClock, rawClock } from "../../../../node-agent/host/kernel/clock.ts"
import { readCorosyncConf } from "../../../../node-agent/qnetd/host/corosync-conf.ts"
import { drawbacksOf } from "../../../../node-agent/qnetd/host/device-settings.ts"
import {
  differencesOf,
  effectiveSettings,
  effectiveUnheard,
  type Sources,
} from "../../../../node-agent/qnetd/host/effective-settings.ts"
import type { Enrolment } from "../../../../node-agent/qnetd/host/enrolment.ts"
import { QuorumServer } from "../../../../node-agent/qnetd/host/server.ts"
import { type Partition, roleOf } from "../../../../node-agent/qnetd/vote/partition.ts"
import { waitFor } from "../../../support/cluster/waiting.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

interface Lines {
  readonly quorum?: string
  readonly device?: string
  readonly net?: string
}

const confText = ({ quorum = "", device = "", net = "" }: Lines): string =>
  "totem {\ncluster_name: labcl\n}\nnodelist {\nnode {\nnodeid: 1\n}\nnode {\nnodeid: 2\n}\n}\n" +
  `quorum {\n${quorum}\ndevice {\nmodel: net\n${device}\nnet {\nport: 5423\nquorumbeat_witness: w\n${net}\n}\n}\n}\n`

function conf(lines: Lines) {
  const read = readCorosyncConf(confText(lines))
  if (read.kind === "error") throw new Error(read.error)
  return read.value
}

const sourcesOf = (file: Lines, loaded: Lines, startedWaitingForAll = false): Sources => ({
  file: conf(file),
  loaded: { ...conf(loaded), startedWaitingForAll },
  device: { algorithm: "ffsplit", heartbeat: 8_000, tieBreaker: { kind: "lowest" } },
  deviceWaitsForAll: false,
})

it.each<[string, Lines, object, boolean]>([
  ["timeout", { device: "timeout: 60000" }, { unheard: 96_000 }, true],
  ["algorithm", { net: "algorithm: lms" }, { algorithm: "lms" }, true],
  ["tie_breaker", { net: "tie_breaker: 2" }, {}, true],
  ["wait_for_all", { quorum: "wait_for_all: 1" }, { waitsForAll: true, isWholeQuorate: false }, false],
  ["votes", { device: "votes: 2" }, { isWholeQuorate: false }, false],
  ["expected_votes", { quorum: "expected_votes: 4" }, { isWholeQuorate: false }, false],
  ["sync_timeout", { device: "sync_timeout: 1000" }, {}, false],
  ["quorumbeat_witness", { net: "quorumbeat_witness: x" }, { isOtherWitness: true }, false],
])("[QD19] the dangerous %s applies, in the file or in Corosync", (key, lines, effective, isInDevice) => {
  const differences = (sources: Sources) => differencesOf(sources, effectiveUnheard(sources))
  for (const sources of [sourcesOf(lines, {}), sourcesOf({}, lines)]) {
    expect({ ...effectiveSettings(sources, "w"), unheard: effectiveUnheard(sources) }).toMatchObject(
      effective,
    )
    expect(differences(sources)["corosync-not-reloaded"]).toEqual([key])
  }
  expect(differences(sourcesOf(lines, lines))).toEqual({
    "corosync-not-reloaded": [],
    "corosync-not-restarted": key === "wait_for_all" ? [key] : [],
    "device-settings-stale": isInDevice ? [key] : [],
  })
})

it("[QD19] Corosync's flag counts after wait_for_all was removed and reloaded", () => {
  const lms = { net: "algorithm: lms" }
  const sources = sourcesOf(lms, lms, true)
  const settings = effectiveSettings({ ...sources, device: { ...sources.device, algorithm: "lms" } }, "w")
  expect(settings).toMatchObject({ waitsForAll: true, isKeepingUnlisted: true, isWholeQuorate: false })
})

it.each([
  ["lms", "lms", undefined, ["rival", "rival"]],
  ["lms", "lms", 1, ["minority", "rival"]],
  ["ffsplit", "lms", undefined, ["minority", "rival"]],
  ["lms", "ffsplit", 1, ["minority", "rival"]],
] as const)(
  "[QD19] %s in corosync-qdevice, %s and %s votes in the file: %j",
  (running, listed, votes, wanted) => {
    const two = conf({ net: `algorithm: ${listed}`, device: votes ? `votes: ${votes}` : "" })
    const file = { ...two, nodes: [...two.nodes, { id: 3, name: "" }] }
    const { device } = sourcesOf({}, {})
    const sources = {
      file,
      loaded: undefined,
      device: { ...device, algorithm: running },
      deviceWaitsForAll: false,
    }
    const settings = { ...effectiveSettings(sources, "w"), configured: [1, 2, 3] }
    const standings = [[1], [1, 2]].map((members) => roleOf({ ...settings, members } as unknown as Partition))
    expect(standings).toEqual(wanted)
  },
)

it("wait_for_all, and ffsplit with an odd number of nodes, are drawbacks", () => {
  expect([...drawbacksOf(2, "ffsplit", false), ...drawbacksOf(3, "lms", false)]).toEqual([])
  expect([...drawbacksOf(3, "ffsplit", true)].join()).toMatch(/wait_for_all.*2 of 3 nodes/)
})

it("forced quorum is degraded, not unknown", () => {
  const corosync = { quorate: true, two_node: false, device: "disabled", peers_without_vote: [] } as const
  const report = { cluster: "labcl", url: "", witness: "w", nodes: [], problems: [], corosync }
  expect(judgeVote([report]).state).toBe("degraded")
})

const recorded: readonly { readonly name: string; readonly hex: string }[] = JSON.parse(
  readFileSync(new URL("../../../fixtures/qnetd/messages.json", import.meta.url), "utf8"),
)

class Node {
  readonly directory = temporaryDirectory()
  state = join(this.directory, "state")
  #server: QuorumServer | undefined
  #socket: Socket | undefined
  #port = 0

  constructor() {
    for (const tool of ["corosync-cmapctl", "corosync-quorumtool"])
      writeFileSync(join(this.directory, tool), '#!/bin/sh\nexec cat "$0.out"\n', { mode: 0o755 })
    vi.stubEnv("PATH", `${this.directory}:${process.env.PATH}`)
    onTestFinished(() => {
      this.#stop()
      vi.unstubAllEnvs()
    })
  }

  configure(file: Lines, loaded: readonly string[]): void {
    const usual = ["totem.cluster_name=labcl", "nodelist.node.0.nodeid=1", "quorum.device.model=net"]
    const lines = [...usual, "quorum.device.net.quorumbeat_witness=w", ...loaded]
    const write = (name: string, text: string) => writeFileSync(join(this.directory, name), text)
    write("corosync.conf", confText(file))
    write("corosync-cmapctl.out", lines.map((line) => line.replace("=", " (str) = ")).join("\n"))
    write("corosync-quorumtool.out", "Flags: Quorate Qdevice\n")
  }

  async restartService(): Promise<void> {
    this.#stop()
    const free = createServer().listen(0, "127.0.0.1")
    await once(free, "listening")
    this.#port = (free.address() as AddressInfo).port
    await once(free.close(), "close")
    const enrolment: Enrolment = {
      ...{ format: 1, corosync_cluster: "labcl", cluster: "labcl", url: "http://127.0.0.1:1", witness: "w" },
      ...{ public_key: "A".repeat(43), version: 1, checksum: "c", secret: "B".repeat(43) },
    }
    this.#server = new QuorumServer({
      ...{ enrolments: [enrolment], host: "127.0.0.1", port: this.#port, certificate: undefined },
      ...{ stateDirectory: this.state, authorityFile: undefined, servesStockPort: false },
      ...{
        corosyncFiles: [join(this.directory, "corosync.conf")],
        log: () => undefined,
        changed: () => undefined,
      },
      clock: new RightsClock(rawClock(undefined)),
    })
    await this.#server.listen()
  }

  /** `sequence` is that of INIT, which is 2 in a process's first connection. */
  connect(algorithm: "ffsplit" | "lms", sequence = 2): void {
    const hexOf = (name: string): string => recorded.find((each) => each.name === name)?.hex ?? ""
    const init = Buffer.from(hexOf("init_ffsplit_lowest"), "hex")
    init.writeUInt32BE(sequence, 10)
    if (algorithm === "lms") init[init.indexOf("000b00020001", 0, "hex") + 5] = 3
    const lists = hexOf("node_list_initial_config_4_nodes") + hexOf("node_list_membership_4_nodes")
    this.#socket?.destroy()
    this.#socket = connect(this.#port, "127.0.0.1")
    this.#socket.on("error", () => undefined).resume()
    this.#socket.write(Buffer.concat([Buffer.from(hexOf("preinit"), "hex"), init, Buffer.from(lists, "hex")]))
  }

  /** Waits until the verdict has `wanted` and lacks `unwanted`. */
  async says(wanted: RegExp, unwanted = /$^/): Promise<void> {
    const text = () => JSON.stringify([judgeVote(this.#server?.reports ?? []).faults, this.#server?.reports])
    const isMet = () => (wanted.test(text()) && !unwanted.test(text())) || undefined
    await waitFor({ what: String(wanted), limit: 20_000, instead: text }, isMet)
  }

  #stop(): void {
    this.#socket?.destroy()
    this.#server?.close()
  }
}

it("[QD19] the service follows a timeout that only the running Corosync has", async () => {
  const node = new Node()
  node.configure({}, [])
  await node.restartService()
  node.connect("ffsplit")
  await node.says(/"vote":"ack"/, /timeout-|corosync-unknown/)
  node.configure({}, ["quorum.device.timeout=60000"])
  await node.says(/restart corosync-qdevice.*change of timeout.*timeout-unusable/)
  node.configure({}, ["nodelist.node.0.quorum_votes=2"])
  await node.says(/weighted-votes.*timeout-unusable/)
}, 60_000)

it("[QD19] wait_for_all is remembered across restarts of the service, until corosync-qdevice restarts", async () => {
  const node = new Node()
  const [net, loaded] = ["algorithm: lms", "quorum.device.net.algorithm=lms"]
  node.configure({ net, quorum: "wait_for_all: 1" }, [loaded, "quorum.wait_for_all=1"])
  await node.restartService()
  node.connect("lms")
  await node.says(/no-takeover/)
  node.configure({ net }, [loaded])
  await node.restartService()
  node.connect("lms", 11)
  await node.says(/restart corosync-qdevice.*change of wait_for_all.*no-takeover/)
  node.connect("lms")
  await node.says(/"vote":"ack"/, /no-takeover|stale/)
}, 60_000)

it("a state directory that cannot be written is named as the only cause", async () => {
  const node = new Node()
  node.configure({}, [])
  writeFileSync(node.state, "")
  await node.restartService()
  node.connect("ffsplit")
  await node.says(/cannot store its state.*\/state: /, /is not connected|has not answered/)
  rmSync(node.state)
  node.connect("ffsplit")
  await node.says(/"vote":"ack"/, /cannot store/)
}, 60_000)
