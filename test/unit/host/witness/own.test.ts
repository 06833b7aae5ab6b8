import { X509Certificate } from "node:crypto"
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import type { NetworkInterfaceInfo } from "node:os"
import { join } from "node:path"
import { describe, expect, it, onTestFinished, vi } from "vitest"
import { createNodeKey, type NodeKey, readNodeKey } from "../../../../node-agent/host/files/key.ts"
import { isPinned } from "../../../../node-agent/host/witness/certificate-pin.ts"
import {
  defaultRouteDevices,
  likelyUrl,
  parseListener,
  parsePublicUrl,
} from "../../../../node-agent/host/witness/own/address.ts"
import {
  ensurePinnedCertificate,
  readCertificate,
} from "../../../../node-agent/host/witness/own/certificate.ts"
import { createSecrets, filesIn } from "../../../../node-agent/host/witness/own/directory.ts"
import { CertificateRenewal } from "../../../../node-agent/host/witness/own/renewal.ts"
import { spaceWarning } from "../../../../node-agent/host/witness/own/space.ts"
import type { Result } from "../../../../protocol/result.ts"
import { Authority, type ServerCertificate } from "../../../support/equipment/certificates.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

function must<Value>(result: Result<Value, string>): Value {
  if (result.kind === "error") throw new Error(result.error)
  return result.value
}

function newKey(): NodeKey {
  const path = join(temporaryDirectory(), "key")
  must(createNodeKey(path))
  return must(readNodeKey(path))
}

describe("the certificate", () => {
  const hosts = ["witness.example", "2001:db8::7", "192.0.2.7"]

  it("is trusted by those who know one of the witness's keys, and by no others", () => {
    const keys = [newKey(), newKey()]
    const { leaf } = must(ensurePinnedCertificate(filesIn(temporaryDirectory()), keys, hosts))
    expect(keys.map(({ publicKey }) => isPinned(leaf, ["malformed", publicKey]))).toEqual([true, true])
    expect(isPinned(leaf, [newKey().publicKey])).toBe(false)
    expect(isPinned(leaf, [])).toBe(false)
  })

  it("does not pass its pin on to a certificate with another key", () => {
    const key = newKey()
    const [real, other] = [key, newKey()].map(
      (each) => must(ensurePinnedCertificate(filesIn(temporaryDirectory()), [each], hosts)).leaf,
    )
    const pinOf = (leaf?: X509Certificate) => /urn:\S+/.exec(leaf?.subjectAltName ?? "")?.[0] ?? ""
    const bytes = other?.raw.toString("latin1").replace(pinOf(other), pinOf(real)) ?? ""
    const copy = new X509Certificate(Buffer.from(bytes, "latin1"))
    expect(pinOf(copy)).toBe(pinOf(real))
    expect(isPinned(copy, [key.publicKey])).toBe(false)
  })

  it("is kept until the keys or the names change, or it is damaged", () => {
    const files = filesIn(temporaryDirectory())
    const [old, next] = [newKey(), newKey()]
    let last = ""
    const isReplaced = (keys: readonly NodeKey[], names = hosts): boolean => {
      const before = last
      last = must(ensurePinnedCertificate(files, keys, names)).privateKey
      return last !== before
    }
    expect([isReplaced([old]), isReplaced([old])]).toEqual([true, false])
    expect([isReplaced([old, next]), isReplaced([next]), isReplaced([next])]).toEqual([true, true, false])
    expect(isReplaced([next], [...hosts, "other.example"])).toBe(true)
    writeFileSync(files.certificate, "")
    expect(isReplaced([next])).toBe(true)
  })

  it("[A16] renews itself two weeks before its end, with the same key", () => {
    vi.useFakeTimers({ toFake: ["Date"] })
    onTestFinished(() => void vi.useRealTimers())
    const files = filesIn(temporaryDirectory())
    const key = newKey()
    const first = must(ensurePinnedCertificate(files, [key], hosts))
    const withDaysLeft = (days: number) => {
      vi.setSystemTime(first.leaf.validToDate.getTime() - days * 86_400_000)
      return must(ensurePinnedCertificate(files, [key], hosts))
    }
    expect(withDaysLeft(15).chain).toBe(first.chain)
    const renewed = withDaysLeft(13)
    expect(renewed.chain).not.toBe(first.chain)
    expect([renewed.privateKey, isPinned(renewed.leaf, [key.publicKey])]).toEqual([first.privateKey, true])
  })
})

it("a disk with too little space is named", () => {
  expect(spaceWarning(import.meta.dirname, 2 ** 60)).toMatch(/only \d+ MiB of space is left/)
  expect(spaceWarning(import.meta.dirname, 1)).toBeUndefined()
})

describe("[A16] the operator's certificate", () => {
  function served() {
    const files = filesIn(temporaryDirectory())
    const authority = new Authority(temporaryDirectory())
    const write = ({ cert, key }: ServerCertificate): void => {
      writeFileSync(files.certificate, cert)
      writeFileSync(files.certificateKey, key, { mode: 0o600 })
    }
    const first = authority.issue("witness.test")
    write(first)
    const warnings: string[] = []
    const load = () => readCertificate(files)
    const warn = (text: string): void => void warnings.push(text)
    const renewal = new CertificateRenewal({ first: must(load()), load, host: "witness.test", warn })
    const checks = (count: number) => Array.from({ length: count }, () => renewal.check()?.chain)
    return { authority, first, write, warnings, checks }
  }

  it("is replaced once both files are written", () => {
    const { authority, first, write, warnings, checks } = served()
    const next = authority.issue("witness.test")
    expect(checks(2)).toEqual([undefined, undefined])
    write({ cert: next.cert, key: first.key })
    expect(checks(1)).toEqual([undefined])
    write(next)
    expect(checks(3)).toEqual([undefined, next.cert, undefined])
    expect(warnings).toEqual([])
  })

  const withChain = (issuer: Authority): ServerCertificate => {
    const { cert, key } = issuer.issue("witness.test")
    return { cert: cert + readFileSync(issuer.file, "utf8"), key }
  }

  it.each<[string, (root: Authority) => ServerCertificate]>([
    ["an intermediate certificate that expired on", (root) => withChain(root.intermediate("old", -1))],
    ["without an intermediate certificate", (root) => root.intermediate("next").issue("witness.test")],
  ])("stays if the new chain comes with the warning %j", (reason, broken) => {
    const { authority, write, warnings, checks } = served()
    const sound = withChain(authority.intermediate("first"))
    write(sound)
    expect(checks(2)).toEqual([undefined, sound.cert])
    write(broken(authority))
    expect(checks(4).filter((each) => each !== undefined)).toEqual([])
    expect(warnings).toEqual([expect.stringContaining(reason)])
  })

  it.each<[string, (authority: Authority, first: ServerCertificate) => ServerCertificate]>([
    ["expected a certificate", (_, first) => ({ ...first, cert: "" })],
    ["chain cannot be used", (_, first) => ({ ...first, cert: first.cert + first.cert.slice(0, 200) })],
    [
      "is not for servers",
      (authority) => authority.issue("witness.test", 30, { extension: "extendedKeyUsage=clientAuth" }),
    ],
    ["weak signature", (authority) => authority.issue("witness.test", 30, { digest: "sha1" })],
    ["is not the key", (authority, { key }) => ({ ...authority.issue("witness.test"), key })],
    ["expired on", (authority) => authority.issueFor("witness.test", { from: 1e12, to: 1.1e12 })],
    ["not valid before", (authority) => authority.issueFor("witness.test", { from: 4e12, to: 4.1e12 })],
    ["not valid for witness.test", (authority) => authority.issue("other.test")],
  ])("stays, with one warning that says %j", (reason, broken) => {
    const { authority, first, write, warnings, checks } = served()
    write(broken(authority, first))
    expect(checks(4).filter((each) => each !== undefined)).toEqual([])
    expect(warnings).toEqual([expect.stringContaining(reason)])
  })
})

describe("the secrets of a witness that has data", () => {
  function without(name: "key" | "credential" | "receiverKey") {
    const directory = temporaryDirectory()
    expect(must(createSecrets(directory))).toEqual([])
    mkdirSync(join(directory, "objects"))
    const path = filesIn(directory)[name]
    rmSync(path)
    return { result: createSecrets(directory), read: () => readFileSync(path, "utf8") }
  }

  it("a lost key is an error, and is not replaced", () => {
    const { result, read } = without("key")
    expect(result).toEqual({ kind: "error", error: expect.stringContaining("witness.key is missing") })
    expect(read).toThrow("ENOENT")
  })

  it("a lost receiver key is a warning, and is not replaced", () => {
    const { result, read } = without("receiverKey")
    expect(must(result)).toEqual([expect.stringContaining("receivers.key is missing")])
    expect(read).toThrow("ENOENT")
  })

  it("a lost credential is replaced, with a warning", () => {
    const { result, read } = without("credential")
    expect(must(result)).toEqual([expect.stringContaining("has been replaced")])
    expect(read()).toMatch(/^\S{43}\n$/)
  })
})

describe("the address", () => {
  const info = (address: string, internal = false) =>
    ({ address, internal, family: address.includes(":") ? "IPv6" : "IPv4" }) as NetworkInterfaceInfo
  const interfaces = {
    lo: [info("127.0.0.1", true)],
    docker0: [info("172.17.0.1")],
    eth0: [info("2001:db8::7"), info("192.0.2.7")],
    eth1: [info("fe80::1"), info("2001:db8:1::7")],
  }

  it.each([
    ["*:8787", ["eth0"], "https://192.0.2.7:8787"],
    ["*:443", ["lo", "eth1"], "https://[2001:db8:1::7]"],
    ["0.0.0.0:8787", ["eth1", "eth0"], "https://192.0.2.7:8787"],
    ["*:8787", [], "https://172.17.0.1:8787"],
    ["[2001:db8::7]:8787", ["eth1"], "https://[2001:db8::7]:8787"],
  ])("for %s with default routes on %j is %s", (listen, routed, url) => {
    expect(likelyUrl(must(parseListener(listen)), interfaces, routed)).toBe(url)
  })

  it("default routes are read from the kernel's tables", () => {
    const ipv4 = `Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT
eth0\t00000000\t010200C0\t0003\t0\t0\t0\t00000000\t0\t0\t0
docker0\t000011AC\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0\n`
    const none = "0".repeat(32)
    const ipv6 = `fe80${"0".repeat(28)} 40 ${none} 00 ${none} 00000100 00000001 00000000 00000001     eth2
${none} 00 ${none} 00 fe80${"0".repeat(27)}1 00000400 00000001 00000000 00000003     eth1\n`
    expect(defaultRouteDevices(ipv4, ipv6)).toEqual(["eth0", "eth1"])
  })

  it.each(["8787", "*:0", "*:65536", "witness.example:8787", "::1:8787"])("cannot listen on %s", (text) => {
    expect(parseListener(text).kind).toBe("error")
  })

  it.each(["http://a.example", "https://a.example/x", "https://u@a.example", "https://a,b", "a.example"])(
    "%s is no URL for the witness",
    (text) => expect(parsePublicUrl(text).kind).toBe("error"),
  )
})
