// The codec against messages of the original client and server, recorded on the wire.

import { readFileSync } from "node:fs"
import * as fc from "fast-check"
import { describe, expect, it } from "vitest"
import { type Answer, encodeAnswer, messageBytesMax } from "../../../../node-agent/qnetd/protocol/answers.ts"
import { FrameReader } from "../../../../node-agent/qnetd/protocol/frames.ts"
import { readRequest } from "../../../../node-agent/qnetd/protocol/requests.ts"

interface Recorded {
  readonly name: string
  readonly direction: "client->server" | "server->client"
  readonly hex: string
}

const recorded: readonly Recorded[] = JSON.parse(
  readFileSync(new URL("../../../fixtures/qnetd/messages.json", import.meta.url), "utf8"),
)
const bytesOf = (name: string): Uint8Array => {
  const found = recorded.find((each) => each.name === name)
  if (found === undefined) throw new Error(`no message ${name}`)
  return Buffer.from(found.hex, "hex")
}
const decoded = (name: string) => {
  const bytes = bytesOf(name)
  const reader = new FrameReader()
  reader.add(bytes)
  const frame = reader.next()
  if (frame === undefined || frame === "too-long") throw new Error(`${name}: not one message`)
  return readRequest(frame.type, frame.body)
}

describe("messages of corosync-qdevice", () => {
  it.each(recorded.filter(({ direction }) => direction === "client->server"))("$name is read", ({ name }) => {
    expect(decoded(name).kind).not.toBe("refused")
  })

  it.each(recorded.filter(({ direction }) => direction === "server->client"))(
    "$name is refused, because only a server sends it",
    ({ name }) => expect(decoded(name).kind).toBe("refused"),
  )

  it("a client introduces itself", () => {
    expect(decoded("preinit")).toEqual({ kind: "preinit", sequence: 1, clusterName: "labcl" })
    expect(decoded("init_ffsplit_lowest")).toMatchObject({
      ...{ kind: "init", sequence: 2, node: 1, algorithm: "ffsplit", heartbeat: 8000 },
      ...{ tieBreaker: { kind: "lowest" }, ring: { node: 1, sequence: 13n } },
    })
    expect(decoded("init_tie_breaker_node_id_22_without_supported_lists")).toMatchObject({
      ...{ node: 22, tieBreaker: { kind: "node", node: 22 } },
    })
    expect(decoded("set_option_keep_active_partition")).toMatchObject({ keepsActivePartition: true })
  })

  it("a client reports nodes", () => {
    expect(decoded("node_list_changed_config_5_nodes")).toMatchObject({
      listKind: "changed-configuration",
      nodes: [1, 2, 3, 4, 5].map((node) => ({ node, state: undefined })),
    })
    expect(decoded("node_list_membership_with_heuristics_fail")).toMatchObject({
      ...{ listKind: "membership", ring: { node: 1, sequence: 29n }, heuristics: "fail" },
      nodes: [{ node: 1 }, { node: 2 }],
    })
    expect(decoded("node_list_quorum_inquorate_2_dead_2_member")).toMatchObject({
      ...{ listKind: "quorum", quorate: false },
      nodes: [
        { node: 1, state: "dead" },
        { node: 2, state: "dead" },
        { node: 4, state: "member" },
        { node: 3, state: "member" },
      ],
    })
    expect(decoded("heuristics_change_pass")).toMatchObject({ heuristics: "pass" })
  })

  it("any bytes give a request or a refusal", async () => {
    const frame = fc.record({ type: fc.nat(20), body: fc.uint8Array({ maxLength: 200 }) })
    const changed = fc
      .record({ from: fc.constantFrom(...recorded), at: fc.nat(200), value: fc.nat(255) })
      .map(({ from, at, value }) => {
        const bytes = Buffer.from(from.hex, "hex")
        if (at < bytes.length) bytes[at] = value
        return { type: bytes.readUInt16BE(0), body: bytes.subarray(6) }
      })
    await fc.assert(
      fc.property(fc.oneof(frame, changed), ({ type, body }) => {
        expect(readRequest(type, body)).toHaveProperty("kind")
      }),
      { numRuns: 1_000 },
    )
  })
})

const ring = (node: number, sequence: number) => ({ node, sequence: BigInt(sequence) })
const initReply = { kind: "init-reply", sequence: 2, code: 0, withLists: true } as const

describe("messages to corosync-qdevice are those of the original server", () => {
  it.each<[string, Answer]>([
    [
      "preinit_reply_tls_off",
      { kind: "preinit-reply", sequence: 1, tls: "unsupported", isCertificateRequired: false },
    ],
    [
      "preinit_reply_tls_supported_client_cert_required",
      { kind: "preinit-reply", sequence: 1, tls: "supported", isCertificateRequired: true },
    ],
    ["init_reply_ok", initReply],
    ["init_reply_ok_without_supported_lists", { ...initReply, withLists: false }],
    ["init_reply_error_13_invalid_heartbeat", { ...initReply, withLists: false, code: 13 }],
    [
      "set_option_reply_keep_active_partition",
      { kind: "set-option-reply", sequence: 3, heartbeat: undefined, keepsActivePartition: true },
    ],
    [
      "set_option_reply_heartbeat_10000",
      { kind: "set-option-reply", sequence: 88, heartbeat: 10_000, keepsActivePartition: undefined },
    ],
    [
      "node_list_reply_membership_no_change",
      { kind: "node-list-reply", sequence: 5, listKind: "membership", ring: ring(1, 13), vote: "no-change" },
    ],
    [
      "node_list_reply_initial_config_ask_later",
      {
        ...{ kind: "node-list-reply", sequence: 4, listKind: "initial-configuration" },
        ...{ ring: ring(1, 13), vote: "ask-later" },
      },
    ],
    [
      "node_list_reply_quorum_nack_lms",
      { kind: "node-list-reply", sequence: 8, listKind: "quorum", ring: ring(2, 13), vote: "nack" },
    ],
    ["vote_info_ack", { kind: "vote-info", sequence: 1, ring: ring(1, 13), vote: "ack" }],
    ["vote_info_nack", { kind: "vote-info", sequence: 3, ring: ring(3, 17), vote: "nack" }],
    ["ask_for_vote_reply_ack", { kind: "ask-for-vote-reply", sequence: 4, ring: ring(11, 9), vote: "ack" }],
    [
      "heuristics_change_reply_fail_no_change",
      {
        ...{ kind: "heuristics-change-reply", sequence: 24 },
        ...{ ring: ring(1, 21), vote: "no-change", heuristics: "fail" },
      },
    ],
    ["server_error_9_decode_error", { kind: "server-error", sequence: 2, code: 9 }],
    ["server_error_4_unsupported_message", { kind: "server-error", sequence: undefined, code: 4 }],
    [
      "echo_reply_reflecting_unknown_tlv_200",
      { kind: "echo-reply", body: bytesOf("echo_request_with_unknown_tlv_200").subarray(6) },
    ],
  ])("%s", (name, answer) => {
    expect(Buffer.from(encodeAnswer(answer)).toString("hex")).toBe(Buffer.from(bytesOf(name)).toString("hex"))
  })
})

describe("a connection's bytes", () => {
  it("give the same messages however they are cut", async () => {
    const all = Buffer.concat(recorded.map(({ hex }) => Buffer.from(hex, "hex")))
    await fc.assert(
      fc.property(fc.array(fc.integer({ min: 1, max: 300 }), { minLength: 1 }), (lengths) => {
        const reader = new FrameReader()
        const found: string[] = []
        for (let at = 0, turn = 0; at < all.length; turn += 1) {
          const length = lengths[turn % lengths.length] ?? 1
          reader.add(all.subarray(at, at + length))
          at += length
          for (let frame = reader.next(); frame !== undefined && frame !== "too-long"; frame = reader.next())
            found.push(Buffer.from(frame.body).toString("hex"))
        }
        expect(found).toEqual(recorded.map(({ hex }) => hex.slice(12)))
      }),
      { numRuns: 50 },
    )
  })

  it(`a message of more than ${messageBytesMax} bytes is refused before it has arrived`, () => {
    const reader = new FrameReader()
    reader.add(Buffer.from("000a00008000", "hex"))
    expect(reader.next()).toBe("too-long")
  })
})
