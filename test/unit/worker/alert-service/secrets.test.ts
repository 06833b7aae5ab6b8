/** The receivers' secrets, stored encrypted and read on demand. */
import { expect, it } from "vitest"
import { type SecretsDependencies, StoredSecrets } from "../../../../worker/alert-service/secrets.ts"
import type { AlertSecrets } from "../../../../worker/portable/alerts/rules/rules.ts"

function dependencies(keys: { RECEIVER_KEY: string }): SecretsDependencies {
  const settings = new Map<string, string>()
  return {
    tables: {
      setting: (name) => settings.get(name),
      storeSetting: (name, text) => void settings.set(name, text),
    },
    cluster: () => "plant-7",
    environment: keys,
  }
}

const key = (id: string): string => `${id}:${btoa(id.repeat(32).slice(0, 32))}`
const heartbeat = (url: string): AlertSecrets => ({
  receivers: [],
  heartbeat: { url, every: 60_000 as never },
})
const [first, second] = [heartbeat("https://one.example.com/"), heartbeat("https://two.example.com/")]

it("reads the new secrets if they are replaced while the old ones are being decrypted", async () => {
  const secrets = new StoredSecrets(dependencies({ RECEIVER_KEY: key("a") }))
  secrets.store(await secrets.seal(first))
  const replacement = await secrets.seal(second)
  const reading = secrets.read()
  secrets.store(replacement)
  expect(await reading).toEqual(second)
  expect(await secrets.read()).toEqual(second)
})

it("encrypts stored secrets again when there is a newer key", async () => {
  const keys = { RECEIVER_KEY: key("a") }
  const shared = dependencies(keys)
  const secrets = new StoredSecrets(shared)
  secrets.store(await secrets.seal(first))
  keys.RECEIVER_KEY = `${key("b")} ${key("a")}`
  expect(await secrets.read()).toEqual(first)
  expect(shared.tables.setting("secrets")).toMatch(/^sealed\.1\.b\./)
  keys.RECEIVER_KEY = key("b")
  secrets.forget()
  expect(await secrets.read()).toEqual(first)
})
