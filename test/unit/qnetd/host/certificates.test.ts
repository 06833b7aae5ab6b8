import { X509Certificate } from "node:crypto"
import { copyFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, test } from "vitest"
import { CertificateAlert } from "../../../../node-agent/qnetd/host/certificate-alert.ts"
import { OwnCertificate } from "../../../../node-agent/qnetd/host/own-certificate.ts"
import { wallTime } from "../../../../protocol/units.ts"
import { Authority } from "../../../support/equipment/certificates.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

const inDays = (days: number) => wallTime(Date.now() + days * 86_400_000)

test("[A16] the device warns about its own certificates, and takes renewed ones but no broken ones", () => {
  const directory = temporaryDirectory()
  const authority = new Authority(directory, "qnet")
  const install = ({ cert, key }: { cert: string; key: string }): void =>
    writeFileSync(join(directory, "server.pem"), cert + key, { mode: 0o600 })
  const [first, renewed] = [authority.issue("qnetd", 100), authority.issue("qnetd", 9_000)]
  install(first)
  copyFileSync(authority.file, join(directory, "client-ca.pem"))
  const opened = OwnCertificate.open(directory)
  const own = opened.kind === "ok" ? opened.value : undefined
  expect(own?.warning([], inDays(85))).toBeUndefined()
  expect(own?.warning([], inDays(87))).toMatch(/server\.pem expires on/)

  install({ cert: renewed.cert, key: first.key })
  own?.reload()
  expect(own?.current.certificate).toContain(first.cert)
  expect(own?.warning([], inDays(0))).toContain("the previous certificates stay in use")

  install(renewed)
  own?.reload()
  expect(own?.current.certificate).toContain(renewed.cert)
  expect(own?.warning([], inDays(87))).toBeUndefined()
  expect(own?.warning([new X509Certificate(first.cert)], inDays(87))).toContain("corosync-qdevice")
  expect(own?.warning([], inDays(3_640))).toMatch(/client-ca\.pem expires on/)
})

test("[A16] posts have the event about the witness's certificate until the witness has stored it", () => {
  const alert = new CertificateAlert()
  const reporter = { node: 1, name: "n1", incarnation: 7 }
  const kindsIn = (post: number) => alert.eventsFor(post).map(({ kind }) => kind)
  alert.checked(undefined, reporter)
  expect(kindsIn(1)).toEqual([])
  alert.checked("it expires", reporter)
  expect(kindsIn(2)).toEqual(["witness-certificate-expiring"])
  alert.answered(1, {})
  alert.answered(2, { shedding: "reserve" })
  expect(kindsIn(3)).toEqual(["witness-certificate-expiring"])
  alert.answered(3, {})
  expect(kindsIn(4)).toEqual([])
  alert.checked(undefined, reporter)
  expect(kindsIn(5)).toEqual(["witness-certificate-renewed"])
})
