import { readFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import {
  compatibilityDate,
  compatibilityFlags,
  objectClass,
  workerdConfiguration,
  workerName,
} from "../../../../node-agent/host/witness/embedded.ts"
import { registrationOf } from "../../../../protocol/configuration/registration.ts"
import { parseConfiguration } from "../../../../worker/portable/arbiter/configuration.ts"
import { clusterConfig } from "../../control/fixtures.ts"

it("the embedded witness has the same name, class, date and flags as in wrangler.toml", () => {
  const wrangler = readFileSync(join(import.meta.dirname, "../../../../wrangler.toml"), "utf8")
  expect(/^name = "(.*)"$/m.exec(wrangler)?.[1]).toBe(workerName)
  expect(/^class_name = "(.*)"$/m.exec(wrangler)?.[1]).toBe(objectClass)
  expect(/^compatibility_date = "(.*)"$/m.exec(wrangler)?.[1]).toBe(compatibilityDate)
  expect(/^compatibility_flags = (.*)$/m.exec(wrangler)?.[1]).toBe(JSON.stringify(compatibilityFlags))
})

it("a setting cannot end its quoted text", () => {
  const bindings = { WITNESS_KEY: '{"d":"a\\b"}\n' }
  const text = workerdConfiguration(
    { listen: "127.0.0.1:8787", stateDirectory: "/state", bindings },
    "/pages",
    "cron",
  )
  expect(text).toContain(String.raw`text = "{\"d\":\"a\\b\"}\n"`)
  expect(text).toContain('path = "/state/objects"')
})

it("[A4] by default a name that resolves to a private address is not reached either", () => {
  const of = (bindings: Readonly<Record<string, string>>) =>
    workerdConfiguration({ listen: "127.0.0.1:8787", stateDirectory: "/state", bindings }, "/pages", "cron")
  expect(of({})).toContain('network = (allow = ["public"],')
  expect(of({ ALLOW_PRIVATE_RECEIVERS: "0" })).toContain('network = (allow = ["public"],')
  expect(of({ ALLOW_PRIVATE_RECEIVERS: "1" })).toContain('network = (allow = ["private", "public"],')
})

it("the witness accepts the registration that `witness register` sends", () => {
  const config = clusterConfig()
  const key = (id: number): string => Buffer.alloc(32, id).toString("base64url")
  const nodes = config.nodes.map((node) => ({ ...node, publicKey: key(node.id) }))
  const reported = JSON.stringify(registrationOf({ ...config, nodes }))
  expect(parseConfiguration(reported)).toMatchObject({
    kind: "ok",
    value: {
      version: 1,
      sites: ["a"],
      tickets: ["main"],
      voice_ttl_ms: config.timings.voiceTtl,
      interval_ms: config.timings.summaryInterval,
      nodes: [
        { node: 1, site: "a", votes: 1, public_key: key(1) },
        { node: 2, site: "a", votes: 1, public_key: key(2) },
        { node: 3, site: "a", votes: 1, public_key: key(3) },
      ],
    },
  })
})
