import { X509Certificate } from "node:crypto"
import { copyFileSync, readFileSync, writeFileSync } from "node:fs"
import { createServer } from "node:https"
import { join } from "node:path"
import { expect, onTestFinished, test, vi } from "vitest"
import { CertificateWatch } from "../../../../node-agent/control/witness/certificate-watch.ts"
import { type CertificateExpiry, expiryOf } from "../../../../node-agent/host/http/certificate-expiry.ts"
import { wallNow } from "../../../../node-agent/host/kernel/clock.ts"
import type { PostFault } from "../../../../node-agent/status/report/witness-faults.ts"
import { err, ok, type Result } from "../../../../protocol/result.ts"
import { wallTime } from "../../../../protocol/units.ts"
import { Authority } from "../../../support/equipment/certificates.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"
import { answering, clientWith, listen } from "./servers.ts"

const hour = 3_600_000
const day = 24 * hour
const pemOf = ({ file }: Authority): string => readFileSync(file, "utf8")
const parsed = (...texts: readonly string[]) => texts.map((text) => new X509Certificate(text))
const lasting = (life: number, left: number) => ({ from: Date.now() + left - life, to: Date.now() + left })
const longLived = () => new Authority(temporaryDirectory())

test.each([
  ["a year", 365 * day, 14 * day],
  ["90 days", 90 * day, 14 * day],
  ["6 days", 6 * day, 36 * hour],
  ["12 hours", 12 * hour, 3 * hour],
])("[A16] the warning period of a certificate of %s", (_, life, period) => {
  const { cert } = longLived().issueFor("witness.test", lasting(life, life))
  const { expiresAt = 0, warnFrom = 0 } = expiryOf(parsed(cert), () => [], wallNow()) ?? {}
  expect(expiresAt - warnFrom).toBeCloseTo(period, -4)
})

test("[A16] an expiring CA certificate is named, unless a renewed one is trusted", () => {
  const authority = new Authority(temporaryDirectory(), "office", { days: 30 })
  const old = pemOf(authority)
  const chain = parsed(authority.issue("witness.test", 365).cert, old)
  const later = wallTime(Date.now() + 29 * day)
  expect(expiryOf(chain, () => [old], later)).toMatchObject({ authority: "CN=office" })
  authority.renew(3_650)
  expect(expiryOf(chain, () => [old, pemOf(authority)], later)).toMatchObject({ authority: undefined })
})

test("[A16] a connection that is kept open hides neither a renewal nor the end", async () => {
  const authority = longLived()
  const server = createServer(authority.issue("witness.test", 5), answering("ok"))
  server.keepAliveTimeout = 0
  const url = `https://witness.test:${(await listen(server)).port}`
  const { client, get } = clientWith({ authorities: [pemOf(authority)] })
  const daysLeft = async () => {
    const expiry = await client.certificateExpiry(new URL(url), AbortSignal.timeout(30_000))
    return expiry.kind === "ok"
      ? Math.round(((expiry.value?.expiresAt ?? 0) - Date.now()) / day)
      : expiry.error
  }
  expect([await get(url), await daysLeft()]).toEqual(["ok", 5])
  server.setSecureContext(authority.issue("witness.test", 90))
  expect([await get(url), await daysLeft()]).toEqual(["ok", 90])
  server.setSecureContext(authority.issueFor("witness.test", lasting(90 * day, -day)))
  expect([await get(url), await daysLeft()]).toEqual(["ok", "certificate-expired"])
})

test("[A16] the root from the CA file is part of the chain, and a pinned certificate has no expiry", async () => {
  const authority = new Authority(temporaryDirectory(), "office", { days: 30 })
  const { port } = await listen(createServer(authority.issue("witness.test", 365), answering("ok")))
  const expiry = (isPinned: boolean) =>
    clientWith({ authorities: [pemOf(authority)], isPinned: () => isPinned }).client.certificateExpiry(
      new URL(`https://witness.test:${port}`),
      AbortSignal.timeout(30_000),
    )
  expect(await expiry(false)).toMatchObject({ value: { authority: "CN=office" } })
  expect(await expiry(true)).toEqual(ok(undefined))
})

test("[A16] an authority that is added to the system is trusted without a restart", async () => {
  const authority = longLived()
  const bundle = join(temporaryDirectory(), "bundle.pem")
  writeFileSync(bundle, "")
  vi.stubEnv("SSL_CERT_FILE", bundle)
  onTestFinished(() => void vi.unstubAllEnvs())
  const { port } = await listen(createServer(authority.issue("witness.test"), answering("ok")))
  const { get } = clientWith()
  expect(await get(`https://witness.test:${port}`)).toBe("certificate-unknown-issuer")
  copyFileSync(authority.file, bundle)
  expect(await get(`https://witness.test:${port}`)).toBe("ok")
})

test("[A16] the warning begins on time, outlasts failed checks, and ends after the renewal", async () => {
  vi.useFakeTimers({ now: Date.UTC(2040, 0, 1) })
  onTestFinished(() => void vi.useRealTimers())
  const endingIn = (left: number) => {
    const expiresAt = wallTime(Date.now() + left)
    return ok({ authority: undefined, expiresAt, warnFrom: wallTime(expiresAt - 14 * day) })
  }
  let found: Result<CertificateExpiry, PostFault> = endingIn(15 * day + hour / 2)
  const reports: (string | undefined)[] = []
  const watch = new CertificateWatch({ inspect: async () => found, report: (each) => reports.push(each) })
  onTestFinished(() => watch.close())
  const after = async (time: number) => {
    await vi.advanceTimersByTimeAsync(time)
    return reports.splice(0)
  }
  expect(await after(day + hour / 2 - 1)).toEqual([undefined])
  expect(await after(1)).toEqual(["the witness's certificate expires on 2040-01-16 at 00:30 UTC"])
  found = err("timeout")
  expect(await after(hour)).toEqual([])
  found = err("certificate-expired")
  expect(await after(hour)).toEqual(["the witness's certificate has expired"])
  found = endingIn(90 * day)
  expect(await after(60_000)).toEqual([undefined])
})
