/**
 * Debian machines with real systemd on the network 10.0.0.0/24, which has no route to anywhere else. Each
 * has the built packages in /root, not yet installed. A client and a mock of Cloudflare are on that network too.
 */
import { execFileSync } from "node:child_process"
import { copyFileSync, existsSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { agentPackage, type Package } from "../../../node-agent/packaging/packages.ts"
import { apiHost } from "../cloudflare/cloudflare.ts"
import { Child, run } from "../cluster/child.ts"
import { waitFor } from "../cluster/waiting.ts"
import type { Workplace } from "../cluster/workplace.ts"
import { Namespaces } from "../namespaces.ts"
import { Container } from "./container.ts"
import { buildPackage, makeImage, type Software } from "./image.ts"

export interface ContainersPlan extends Software {
  /** Their addresses are 10.0.0.1, 10.0.0.2 and so on. */
  readonly names: readonly string[]
  /** The default is the agent's package. */
  readonly packages?: readonly Package[]
  /** Further options for systemd-nspawn. */
  readonly options?: readonly string[]
  /** Only cgroup v2 inside, also if this machine has both versions. */
  readonly isUnified?: boolean
}

/** For `configured`. */
export const nginx = ["nginx-common", "nginx"]
export const postgresql = ["libpam-runtime", "ucf", "ssl-cert", "postgresql-common", "postgresql-15"]

const outside = "outside"
const outsideAddress = "10.0.0.9"

export class Containers {
  readonly all: readonly Container[]
  readonly network = new Namespaces("cont")
  readonly #workplace: Workplace
  readonly #plan: ContainersPlan
  #cloudflare: Child | undefined

  constructor(workplace: Workplace, plan: ContainersPlan) {
    this.#workplace = workplace
    this.#plan = plan
    this.network.add(outside, [`${outsideAddress}/24`])
    const around = {
      ...{ directory: workplace.directory, network: this.network },
      ...{ image: this.#file("image"), hosts: this.#file("hosts") },
      environment: [`CLOUDFLARE_API_BASE_URL=https://${apiHost}/client/v4`],
      ...{ options: plan.options ?? [], isUnified: plan.isUnified ?? false },
    }
    this.all = plan.names.map((name, index) => new Container(name, `10.0.0.${index + 1}`, around))
  }

  async start(): Promise<void> {
    makeImage(this.#file("image"), this.#plan)
    for (const each of this.#plan.packages ?? [agentPackage])
      await buildPackage(this.#workplace, each, this.#file("image/root"))
    this.#makeCertificate()
    const hosts = this.all.map(({ name, address }) => `${address} ${name}\n`)
    writeFileSync(this.#file("hosts"), `127.0.0.1 localhost\n${outsideAddress} ${apiHost}\n${hosts.join("")}`)
    await Promise.all(
      this.all.map(async (container) => {
        await container.turnOn()
        for (const name of this.#plan.configured ?? [])
          await container.must(`DEBIAN_FRONTEND=noninteractive dpkg --configure ${name}`)
      }),
    )
  }

  of(name: string): Container {
    const found = this.all.find((each) => each.name === name)
    if (found === undefined) throw new Error(`no container ${name}`)
    return found
  }

  /** After this, `witness deploy` works in the containers, with the token of `../cloudflare/account.ts`. */
  async startCloudflare(): Promise<void> {
    const files = ["https.pem", "https.key", "cloudflare"].map((name) => this.#file(name))
    const serve = [process.execPath, join(import.meta.dirname, "../cloudflare/serve.ts")]
    // Workers resolve the same names as the containers. `ip netns exec` keeps the mount private.
    const withHosts = ["sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', this.#file("hosts")]
    const mock = new Child({
      name: "the mock of Cloudflare",
      logFile: this.#file("cloudflare.log"),
      program: [...this.outside, ...withHosts, ...serve, ...files, outsideAddress, this.#file("hosts")],
    })
    this.#cloudflare = mock
    const timeout = { what: `${mock.name} starts`, limit: 60_000, instead: () => mock.lastWords() }
    await waitFor(timeout, () => existsSync(this.#file("cloudflare/environment")) || undefined)
  }

  /** The page that a client gets, or undefined if it gets none within a second. */
  fetch(url: string): Promise<string | undefined> {
    return run([...this.outside, "curl", "--noproxy", "*", "-fs", "--max-time", "1", url]).catch(
      () => undefined,
    )
  }

  async end(): Promise<void> {
    await Promise.all([...this.all.map((container) => container.cutPower()), this.#cloudflare?.kill()])
    this.network.remove()
  }

  /** Runs the program that follows it on the client's machine. */
  get outside(): readonly string[] {
    return ["ip", "netns", "exec", this.network.name(outside)]
  }

  /** The mock's certificate is the only one that the containers' systems trust. */
  #makeCertificate(): void {
    const names = `subjectAltName=DNS:${apiHost},DNS:*.example.workers.dev`
    const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"]
    const files = ["-keyout", this.#file("https.key"), "-out", this.#file("https.pem")]
    execFileSync("openssl", ["req", "-x509", ...key, "-subj", "/CN=mock", "-addext", names, ...files], {
      stdio: "pipe",
    })
    copyFileSync(this.#file("https.pem"), this.#file("image/etc/ssl/certs/ca-certificates.crt"))
  }

  #file(name: string): string {
    return join(this.#workplace.directory, name)
  }
}
