// A self-hosted witness behind HTTPS, with a certificate from a private CA: a TLS server runs in front of a real workerd.

import { connect } from "node:net"
import { join } from "node:path"
import { createServer, type Server, type TLSSocket } from "node:tls"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { run } from "../../support/cluster/child.ts"
import type { ClusterLayout } from "../../support/cluster/layout.ts"
import { Authority, type ServerCertificate } from "../../support/equipment/certificates.ts"
import { type Lab, useLab } from "../lab.ts"

/** A port of the cluster's own block that nothing else uses. */
const securePort = ({ witnessPort }: ClusterLayout): number => witnessPort + 5

let authority: Authority
let stranger: Authority
let server: Server
const open = new Set<TLSSocket>()

const lab = useLab({
  name: "private-authority",
  sites: [{ name: "a", nodes: ["a1"] }],
  hasWitness: true,
  configure: (toml, layout) =>
    toml.replace(/witness_url = ".*"/, `witness_url = "https://localhost:${securePort(layout)}"`),
  agentOptions: (directory) => ["--witness-ca", join(directory, "authority.pem")],
  companions: serveTls,
})

async function serveTls({ cluster }: Lab): Promise<void> {
  const { directory, witnessPort } = cluster.layout
  authority = new Authority(directory)
  stranger = new Authority(directory, "stranger")
  server = createServer(authority.issue("localhost"), (client) => {
    const witness = connect(witnessPort, "127.0.0.1")
    open.add(client)
    client.on("close", () => open.delete(client))
    client.pipe(witness).pipe(client)
    client.on("error", () => witness.destroy())
    witness.on("error", () => client.destroy())
  })
  server.on("tlsClientError", () => undefined)
  await new Promise<void>((resolve) => server.listen(securePort(cluster.layout), "127.0.0.1", resolve))
}

/** For connections from now on. */
function present(certificate: ServerCertificate): void {
  server.setSecureContext(certificate)
  for (const client of open) client.destroy()
}

afterAll(() => server.close())

describe("a witness whose certificate a private authority has issued", () => {
  it("is reached by agents that know the authority", async () => {
    const status = await lab.statusWhen(lab.agent("a1"), "reaches the witness", ({ witness }) => {
      return witness.state === "ok"
    })
    expect(status.witness.reason).toBeUndefined()
  })

  it.each<[string, () => ServerCertificate]>([
    ["certificate-expired", () => authority.issue("localhost", -1)],
    ["certificate-wrong-name", () => authority.issue("witness.example")],
    ["certificate-unknown-issuer", () => stranger.issue("localhost")],
  ])("is not reached with %s, which status names", async (reason, issue) => {
    present(issue())
    const agent = lab.agent("a1")
    try {
      await lab.statusWhen(agent, `names ${reason}`, ({ witness }) => {
        void lab.askWitness(agent)
        return witness.reason === reason
      })
    } finally {
      present(authority.issue("localhost"))
    }
  })
})

describe("quorumbeat witness register", () => {
  const register = (...options: readonly string[]): Promise<string> => {
    const { configFile, credentialFile } = lab.cluster.layout
    const url = `https://localhost:${securePort(lab.cluster.layout)}`
    const files = ["--config", configFile, "--credential-file", credentialFile, "--url", url]
    return run([process.execPath, lab.program, "witness", "register", ...files, ...options])
  }

  beforeAll(() => present(authority.issue("localhost")))

  it("reaches a witness of a private authority", async () => {
    expect(await register("--witness-ca", authority.file)).toContain(`"cluster":"${lab.plan.name}"`)
  })

  it("trusts the system's authorities", async () => {
    const { configFile, credentialFile } = lab.cluster.layout
    const url = `https://localhost:${securePort(lab.cluster.layout)}`
    const files = ["--config", configFile, "--credential-file", credentialFile, "--url", url]
    const command = [process.execPath, lab.program, "witness", "register", ...files]
    expect(await run(["env", `SSL_CERT_FILE=${authority.file}`, ...command])).toContain(lab.plan.name)
  })

  it("says what to do about an unknown authority", async () => {
    await expect(register()).rejects.toThrow(
      /does not trust the authority that issued its certificate; copy .* to \/etc\/quorumbeat\/witness-ca\.pem/,
    )
    await expect(register("--witness-ca", stranger.file)).rejects.toThrow(/does not trust the authority/)
  })

  it.each<[RegExp, () => ServerCertificate]>([
    [/its certificate has expired; renew it/, () => authority.issue("localhost", -1)],
    [
      /altnames: DNS:witness\.example; its certificate was issued for a different host name/,
      () => authority.issue("witness.example"),
    ],
  ])("says %s", async (message, issue) => {
    present(issue())
    try {
      await expect(register("--witness-ca", authority.file)).rejects.toThrow(message)
    } finally {
      // The agents look in now and then as well.
      present(authority.issue("localhost"))
    }
  })
})
