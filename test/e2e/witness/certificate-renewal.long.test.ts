// `quorumbeat witness serve` with a certificate that expires soon, and is renewed while a node depends on its vote.

import { copyFileSync, mkdirSync, readFileSync, renameSync, symlinkSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { Child, run } from "../../support/cluster/child.ts"
import type { ClusterLayout } from "../../support/cluster/layout.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { Authority } from "../../support/equipment/certificates.ts"
import { timeout, useLab } from "../lab.ts"

const day = 86_400_000
/** During a warning, a node checks the certificate once a minute. */
const limit = timeout + 60_000
const portOf = ({ sparePort }: ClusterLayout): number => sparePort
const urlOf = (layout: ClusterLayout): string => `https://localhost:${portOf(layout)}`
const fileOf = (name: string): string => join(lab.cluster.layout.directory, name)
const quorumbeat = (...words: readonly string[]) => [process.execPath, lab.program, ...words]
const witnessLog = (): string => readFileSync(fileOf("own.log"), "utf8")

let authority: Authority
let versions = 0

/** As certbot does it: a new file, and a symbolic link to it. */
function link(name: string, text: string): void {
  versions += 1
  writeFileSync(fileOf(`${name}.${versions}`), text, { mode: 0o600 })
  symlinkSync(fileOf(`${name}.${versions}`), fileOf(`${name}.new`))
  renameSync(fileOf(`${name}.new`), fileOf(name))
}

function asOperator(): readonly string[] {
  const { layout } = lab.cluster
  const credential = fileOf("own/operator.credential")
  return ["--config", layout.configFile, "--credential-file", credential, "--url", urlOf(layout)]
}

const trusting = (...words: readonly string[]) =>
  run(["env", `NODE_EXTRA_CA_CERTS=${authority.file}`, ...quorumbeat(...words, ...asOperator())])

const lab = useLab({
  name: "certificate-renewal",
  sites: [{ name: "a", nodes: ["a1", "a2"] }],
  hasWitness: true,
  environment: () => ({ NODE_EXTRA_CA_CERTS: authority.file }),
  configure: (toml, layout) => {
    authority ??= new Authority(layout.directory, "office")
    return toml.replace(/witness_url = ".*"/, `witness_url = "${urlOf(layout)}"`)
  },
  async companions({ cluster: { layout } }) {
    const { cert, key } = authority.issueFor("localhost", {
      from: Date.now() - 77 * day,
      to: Date.now() + 13 * day,
    })
    link("tls.crt", cert)
    link("tls.key", key)
    mkdirSync(fileOf("own"))
    copyFileSync(layout.witnessKeyFile, fileOf("own/witness.key"))
    const program = quorumbeat(
      ...["witness", "serve", "--state-dir", fileOf("own"), "--listen", `127.0.0.1:${portOf(layout)}`],
      ...["--url", urlOf(layout), "--tls-cert", fileOf("tls.crt"), "--tls-key", fileOf("tls.key")],
    )
    new Child({ name: "own", program, logFile: fileOf("own.log") })
    await logged(/^serving /m)
    await trusting("witness", "register")
  },
})

async function logged(pattern: RegExp): Promise<void> {
  const what = `the witness logs ${pattern}`
  await waitFor(
    { what, limit, interval: 100, instead: witnessLog },
    () => pattern.test(witnessLog()) || undefined,
  )
}

async function alertIs(isOpen: boolean): Promise<void> {
  await waitFor({ what: `the alert is open: ${isOpen}`, limit, interval: 3_000 }, async () => {
    const { incidents } = JSON.parse(await trusting("alerts", "list", "--json"))
    const isOfA1 = ({ kind, subject }: Readonly<Record<string, string>>): boolean =>
      kind === "witness-certificate-expiring" && subject === "node a1"
    return incidents.some(isOfA1) === isOpen || undefined
  })
}

it("[A16] nodes warn, and the witness loads the renewed files without costing its vote", {
  timeout: 6 * limit,
}, async () => {
  const survivor = lab.agent("a1")
  await lab.statusWhen(survivor, "warns", ({ witness }) => witness.certificate_warning !== undefined)
  expect((await survivor.complaints()).join()).toContain("the witness's certificate expires on")
  await alertIs(true)

  await lab.agent("a2").kill()
  const isAlone = ({ ring, services }: Parameters<Parameters<typeof lab.statusWhen>[2]>[0]): boolean =>
    ring?.members.length === 1 && services.every(({ state, owner }) => state === "running" && owner === "a1")
  await lab.statusWhen(survivor, "runs the service with the witness's vote", isAlone)
  const logBefore = readFileSync(survivor.node.logFile, "utf8").length

  const renewed = authority.issue("localhost", 90)
  link("tls.key", renewed.key)
  await logged(/is not the key of .*; the previous certificate stays in use/)
  link("tls.crt", renewed.cert)
  await logged(/^serving [\s\S]*^serving /m)
  await alertIs(false)
  expect((await survivor.status())?.status.witness).not.toHaveProperty("certificate_warning")
  const since = readFileSync(survivor.node.logFile, "utf8").slice(logBefore)
  expect(since).toContain("witness-certificate-renewed")
  expect(since).not.toMatch(/voice-lost|service-lapsed|witness-restored|witness-quarantined/)
})
