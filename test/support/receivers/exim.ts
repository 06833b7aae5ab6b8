/** Debian's Exim as a submission server on loopback. It only queues mail, which Python's parser then reads. */
import { execFileSync } from "node:child_process"
import { mkdirSync, readdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { Child } from "../cluster/child.ts"
import { reservePorts } from "../cluster/layout.ts"
import { waitFor } from "../cluster/waiting.ts"
import { Authority } from "../equipment/certificates.ts"

export const account = { username: "ann@example.com", password: "pä55 w:rd$" }

/** Each has a port of its own. Those that begin with `tls` start with TLS, and the others offer STARTTLS. */
const entrances = [
  "tls",
  "starttls",
  "login-only",
  "clear",
  "tls-untrusted",
  "untrusted",
  "tls-other-name",
  "other-name",
] as const
export type Entrance = (typeof entrances)[number]

export interface QueuedMail {
  /** Decoded. */
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
  readonly raw: string
}

const exim = "/usr/sbin/exim4"
const parser = `import email, email.policy, json, sys
mail = email.message_from_binary_file(sys.stdin.buffer, policy=email.policy.strict)
print(json.dumps({"headers": dict(mail.items()), "body": mail.get_content()}))`

export type Exim = Awaited<ReturnType<typeof startExim>>

/** Exim's own user must be able to enter `directory`. */
export async function startExim(directory: string) {
  const path = (name: string): string => join(directory, name)
  const ports = await reservePorts(undefined)
  // The first port holds the reservation.
  const portOf = (entrance: Entrance): number => ports.basePort + 1 + entrances.indexOf(entrance)
  const authority = new Authority(directory)
  const stranger = new Authority(directory, "stranger")
  for (const entrance of entrances) {
    const issuer = entrance.endsWith("untrusted") ? stranger : authority
    const { cert, key } = issuer.issue(entrance.endsWith("other-name") ? "mail.example.com" : "localhost")
    writeFileSync(path(`${portOf(entrance)}.pem`), cert + key)
  }
  mkdirSync(path("spool/input"), { recursive: true })
  execFileSync("chown", ["-R", "Debian-exim:", directory])
  writeFileSync(path("exim.conf"), configuration(directory, portOf), { mode: 0o644 })
  const own = ["-C", path("exim.conf")]
  const child = new Child({
    name: "exim",
    program: [exim, ...own, "-bdf", "-oP", path("exim.pid")],
    logFile: path("exim.log"),
  })
  await waitFor({ what: "Exim listens", limit: 30_000, instead: () => child.lastWords() }, () =>
    readdirSync(directory).find((name) => name === "exim.pid"),
  ).catch(async (cause) => {
    await child.kill()
    throw cause
  })
  const taken = new Set<string>()
  return {
    authorityFile: authority.file,
    url: (entrance: Entrance) =>
      `${entrance.startsWith("tls") ? "smtps" : "smtp"}://localhost:${portOf(entrance)}`,
    /** The mails that have arrived since the last call. */
    take(): readonly QueuedMail[] {
      const fresh = readdirSync(path("spool/input")).filter((name) => name.endsWith("-H") && !taken.has(name))
      return fresh.map((name) => {
        taken.add(name)
        const raw = execFileSync(exim, [...own, "-Mvc", name.slice(0, -2)], { encoding: "utf8" })
        return {
          raw,
          ...JSON.parse(execFileSync("python3", ["-c", parser], { input: raw, encoding: "utf8" })),
        }
      })
    },
    async stop(): Promise<void> {
      await child.kill()
      ports.release()
    },
  }
}

/** It would accept a password in clear, so that a client that sends one is noticed. */
function configuration(directory: string, portOf: (entrance: Entrance) => number): string {
  const isAccount = (user: string, password: string): string =>
    `\${if and{{eq{${user}}{${account.username}}}{eq{${password}}{\\N${account.password}\\N}}}}`
  return `primary_hostname = mail.example.com
keep_environment =
spool_directory = ${directory}/spool
log_file_path = ${directory}/%s.log
queue_only
local_interfaces = 127.0.0.1
daemon_smtp_ports = ${entrances.map(portOf).join(" : ")}
tls_on_connect_ports = ${entrances
    .filter((name) => name.startsWith("tls"))
    .map(portOf)
    .join(" : ")}
tls_certificate = ${directory}/$received_port.pem
tls_advertise_hosts = \${if ={$received_port}{${portOf("clear")}}{}{*}}
helo_lookup_domains =
smtp_banner = mail.example.com ESMTP\\na greeting\\nof three lines
acl_smtp_mail = sender
acl_smtp_rcpt = recipient
acl_smtp_data = content

begin acl
sender:
  deny !authenticated = *
       message = authentication required
  accept
recipient:
  deny local_parts = nobody
       message = no such user
  defer local_parts = full
        message = mailbox is full
  accept
content:
  deny !verify = header_syntax
  deny condition = \${if match{$message_body}{lottery}}
       message = looks like spam
  accept add_header = X-Recipients: $recipients
         add_header = X-Session: $received_protocol $sender_host_authenticated $sender_helo_name

begin authenticators
plain:
  driver = plaintext
  public_name = PLAIN
  server_prompts = :
  server_advertise_condition = \${if !={$received_port}{${portOf("login-only")}}}
  server_condition = ${isAccount("$auth2", "$auth3")}
login:
  driver = plaintext
  public_name = LOGIN
  server_prompts = who are you : your secret
  server_condition = ${isAccount("$auth1", "$auth2")}
`
}
