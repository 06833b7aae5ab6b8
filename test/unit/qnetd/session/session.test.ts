// One connection of a corosync-qdevice, replayed with the messages that the original client sent.

import { readFileSync } from "node:fs"
import { describe, expect, it } from "vitest"
import { answerQuery } from "../../../../node-agent/qnetd/session/listing.ts"
import {
  newSession,
  type Session,
  type SessionEffect,
  type SessionEvent,
  step,
} from "../../../../node-agent/qnetd/session/session.ts"

const recorded: readonly { readonly name: string; readonly hex: string }[] = JSON.parse(
  readFileSync(new URL("../../../fixtures/qnetd/messages.json", import.meta.url), "utf8"),
)
const options = { clusters: new Set(["labcl"]), tls: "unsupported", isCertificateRequired: false } as const
const ring = { node: 1, sequence: 13n }

class Played {
  session: Session = newSession

  receive(name: string, changed: Partial<Parameters<typeof step>[2]> = {}): readonly SessionEffect[] {
    const bytes = Buffer.from(recorded.find((each) => each.name === name)?.hex ?? "", "hex")
    return this.see(
      { kind: "received", frame: { type: bytes.readUInt16BE(0), body: bytes.subarray(6) } },
      changed,
    )
  }

  see(event: SessionEvent, changed: Partial<Parameters<typeof step>[2]> = {}): readonly SessionEffect[] {
    const { session, effects } = step(this.session, event, { ...options, ...changed })
    this.session = session
    return effects
  }

  /** Everything up to the first list of members. */
  static joined(): Played {
    const played = new Played()
    for (const name of ["preinit", "init_ffsplit_lowest", "set_option_keep_active_partition"])
      played.receive(name)
    played.receive("node_list_initial_config_4_nodes")
    return played
  }
}

const sent = (effects: readonly SessionEffect[]) =>
  effects.flatMap((effect) => (effect.kind === "send" ? [effect.answer] : []))

describe("a session", () => {
  it("reports the partition when it has both lists", () => {
    const played = new Played()
    expect(sent(played.receive("preinit"))).toMatchObject([{ kind: "preinit-reply", tls: "unsupported" }])
    const introduced = played.receive("init_ffsplit_lowest")
    expect(introduced).toMatchObject([{ answer: { kind: "init-reply", code: 0 } }, { kind: "introduced" }])
    expect(played.receive("node_list_initial_config_4_nodes")).toHaveLength(1)
    const [answer, report] = played.receive("node_list_membership_4_nodes")
    expect(answer).toMatchObject({ answer: { kind: "node-list-reply", vote: "no-change", ring } })
    expect(report).toMatchObject({
      kind: "partition-reported",
      device: { cluster: "labcl", node: 1, configured: [1, 2, 3, 4], members: [1, 2, 3, 4], ring },
    })
  })

  it("pushes each vote for the current ring, and none for an earlier one", () => {
    const played = Played.joined()
    played.receive("node_list_membership_4_nodes")
    const decided = { kind: "decided", ring, vote: "ack" } as const
    expect(sent(played.see(decided))).toEqual([{ kind: "vote-info", sequence: 1, ring, vote: "ack" }])
    expect(sent(played.see({ ...decided, vote: "nack" }))).toMatchObject([{ sequence: 2, vote: "nack" }])
    expect(played.see({ ...decided, ring: { node: 1, sequence: 9n } })).toEqual([])
  })

  it("a repeated list of the same ring is answered by the vote, because the client waits again", () => {
    const played = Played.joined()
    played.receive("node_list_membership_4_nodes")
    played.see({ kind: "decided", ring, vote: "ack" })
    expect(sent(played.receive("node_list_membership_4_nodes"))).toMatchObject([{ vote: "ack" }])
    expect(sent(played.receive("ask_for_vote"))).toMatchObject([{ vote: "ack" }])
  })

  it("answers echoes whatever the witness does", () => {
    expect(sent(Played.joined().receive("echo_request_seq1"))).toMatchObject([{ kind: "echo-reply" }])
  })

  it("reports heuristics and quorum", () => {
    const played = Played.joined()
    played.receive("node_list_membership_with_heuristics_fail")
    expect(played.receive("heuristics_change_pass")[1]).toMatchObject({ device: { heuristics: "pass" } })
    const quorum = played.receive("node_list_quorum_inquorate_2_dead_2_member")
    expect(quorum[1]).toEqual({ kind: "quorum-reported", quorate: false })
  })

  it("closes the connection where an error would make the client exit permanently", () => {
    const played = new Played()
    const unknown = played.receive("preinit", { clusters: new Set(["other"]) })
    expect(unknown).toEqual([{ kind: "close", reason: "unknown-cluster" }])
    played.receive("preinit")
    expect(played.receive("starttls")).toEqual([{ kind: "close", reason: "tls-not-configured" }])
  })

  it.each([
    ["node_list_membership_4_nodes", 11],
    ["preinit_reply_tls_off", 8],
  ])("%s before the introduction is refused with code %i", (name, code) => {
    expect(sent(new Played().receive(name))).toMatchObject([{ kind: "server-error", code }])
  })
})

describe("corosync-qnetd-tool gets the status", () => {
  const listing = () => {
    const played = Played.joined()
    played.receive("node_list_membership_4_nodes")
    played.see({ kind: "decided", ring, vote: "ack" })
    if (played.session.phase !== "ready") throw new Error("not introduced")
    const { device } = played.session
    const devices = [{ device, peer: "127.0.0.1:52000", isSecure: false, isCertificateVerified: false }]
    const server = { address: "127.0.0.1:5403", tls: "unsupported", isCertificateRequired: false } as const
    return { ...server, messageBytesMax: 32_768, devices }
  }

  it("the status", () => {
    expect(answerQuery("status verbose \n", listing())).toBe(
      "OK\nQNetd address:\t\t\t127.0.0.1:5403\nTLS:\t\t\t\tUnsupported\nConnected clients:\t\t1\n" +
        "Connected clusters:\t\t1\nMaximum send/receive size:\t32768/32768 bytes\n",
    )
  })

  it("the nodes, in the words of corosync-qnetd", () => {
    expect(answerQuery('list cluster "labcl" \n', listing())).toBe(
      'OK\nCluster "labcl":\n    Algorithm:\t\tFifty-Fifty split (KAP Tie-breaker)\n' +
        "    Tie-breaker:\tNode with lowest node ID\n    Node ID 1:\n" +
        "        Client address:\t\t127.0.0.1:52000\n        Configuration version:\t7\n" +
        "        Configured node list:\t1, 2, 3, 4\n        Membership node list:\t1, 2, 3, 4\n" +
        "        Vote:\t\t\tACK (ACK)\n",
    )
    expect(answerQuery('list cluster "other" \n', listing())).toBe("OK\n")
  })

  it("that anything else is an error", () => {
    for (const query of ["shutdown \n", "\n", 'list cluster "\n']) {
      expect(answerQuery(query, listing())).toMatch(query.startsWith("list") ? /^OK\n/ : /^Error\n/)
    }
  })
})
