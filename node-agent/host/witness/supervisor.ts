/**
 * Runs the workerd of an own witness. workerd reads its certificate and the trusted authorities only at its
 * start, so it is restarted when they change (SPEC A16). Each vote is on disk before it is sent, so a restart
 * loses none. The old process has ended before the new one starts, because two would act as two witnesses.
 */
import { type ChildProcess, spawn, spawnSync } from "node:child_process"
import { err, ok, type Result } from "../../../protocol/result.ts"
import { authoritiesVersion } from "../http/system-authorities.ts"

/** Both are PEM. */
export interface KeyPair {
  readonly chain: string
  readonly privateKey: string
}

export interface Supervision {
  /** From `lockStateDirectory`. workerd inherits it. */
  readonly lock: number
  readonly warn: (message: string) => void
  /** Called whenever the witness begins to answer, with the certificate that it serves. */
  readonly onReady?: (tls: KeyPair | undefined) => void
  /** Called every few seconds. Returns a certificate that is to replace the current one. */
  readonly renewed?: () => KeyPair | undefined
}

export interface Workerd {
  readonly command: readonly [string, ...string[]]
  readonly environment: Readonly<Record<string, string>>
  readonly tls: KeyPair | undefined
  /** Writes the files for the next start. Returns the reason if that fails. */
  readonly configure: (tls: KeyPair | undefined) => string | undefined
  /** Called once in each `cronInterval`. */
  readonly cron: () => void
}

/** In ms, as the cron trigger in wrangler.toml. */
export const cronInterval = 60_000
/** In ms. */
const renewalCheckInterval = 5_000
/** In ms. After SIGTERM, workerd accepts no connection, but waits for every request of a slow client. */
const drainTimeout = 250
const stopSignals: readonly NodeJS.Signals[] = ["SIGINT", "SIGTERM"]

type Ending = Result<number, string>

/** Resolves when workerd has ended for another reason than a renewal. */
export function supervise(workerd: Workerd, supervision: Supervision): Promise<Ending> {
  return new Supervisor(workerd, supervision).run()
}

class Supervisor {
  readonly #workerd: Workerd
  readonly #supervision: Supervision
  readonly #command: Workerd["command"]
  #child: ChildProcess | undefined
  #phase: "starting" | "serving" | "restarting" | "stopping" = "starting"
  /** The certificate for the next start. */
  #wanted: KeyPair | undefined
  /** What the last start that succeeded was given. */
  #served: { readonly tls: KeyPair | undefined } | undefined
  #authorities = authoritiesVersion()
  #lastWarning = ""

  constructor(workerd: Workerd, supervision: Supervision) {
    this.#workerd = workerd
    this.#supervision = supervision
    this.#command = endingWithParent(workerd.command)
    this.#wanted = workerd.tls
  }

  async run(): Promise<Ending> {
    const unwritten = this.#workerd.configure(this.#wanted)
    if (unwritten !== undefined) return err(unwritten)
    for (const signal of stopSignals)
      process.on(signal, () => {
        this.#phase = "stopping"
        this.#child?.kill(signal)
      })
    const timers = [
      setInterval(() => this.#phase === "serving" && this.#workerd.cron(), cronInterval),
      setInterval(() => this.#phase === "serving" && this.#checkRenewal(), renewalCheckInterval),
    ]
    let ending = await this.#runOnce()
    while (this.#phase === "restarting" || this.#goesBack()) ending = await this.#runOnce()
    for (const timer of timers) clearInterval(timer)
    return ending
  }

  #runOnce(): Promise<Ending> {
    this.#phase = "starting"
    const [program, ...words] = this.#command
    const child = spawn(program, words, {
      stdio: ["ignore", "inherit", "inherit", this.#supervision.lock, "pipe"],
      env: { ...process.env, ...this.#workerd.environment },
    })
    this.#child = child
    let reports = ""
    // workerd writes one line of JSON for each TCP socket that it has opened.
    child.stdio[4]?.on("data", (chunk) => {
      reports += chunk
      if (this.#phase !== "starting" || !reports.includes('"socket":"http"')) return
      this.#phase = "serving"
      this.#served = { tls: this.#wanted }
      this.#supervision.onReady?.(this.#wanted)
    })
    return new Promise((resolve) => {
      child.on("error", (cause) => resolve(err(`workerd cannot be run: ${cause.message}`)))
      child.on("exit", (status, signal) => {
        if (signal === null) resolve(ok(status ?? 1))
        else if (stopSignals.includes(signal) || this.#phase === "stopping") resolve(ok(0))
        else resolve(err(`workerd was killed by ${signal}`))
      })
    })
  }

  /** The files are written first, so that a full disk leaves the running witness alone. */
  #checkRenewal(): void {
    this.#wanted = this.#supervision.renewed?.() ?? this.#wanted
    const authorities = authoritiesVersion()
    if (this.#wanted === this.#served?.tls && authorities === this.#authorities) return
    const unwritten = this.#workerd.configure(this.#wanted)
    if (unwritten !== undefined && unwritten !== this.#lastWarning)
      this.#supervision.warn(`${unwritten}; the previous certificates stay in use`)
    this.#lastWarning = unwritten ?? ""
    if (unwritten !== undefined) return
    this.#authorities = authorities
    this.#phase = "restarting"
    const child = this.#child
    child?.kill("SIGTERM")
    setTimeout(() => child?.kill("SIGKILL"), drainTimeout).unref()
  }

  /** workerd may refuse a certificate that Node accepts. Returns whether the previous one is prepared. */
  #goesBack(): boolean {
    const served = this.#served
    if (this.#phase !== "starting" || served === undefined || served.tls === this.#wanted) return false
    this.#supervision.warn("workerd does not start with the new certificate; the previous one stays in use")
    this.#wanted = served.tls
    return this.#workerd.configure(served.tls) === undefined
  }
}

/** An orphaned workerd would keep the lock, so no supervisor could start the witness again. */
function endingWithParent(command: readonly [string, ...string[]]): readonly [string, ...string[]] {
  const options = ["--pdeathsig", "KILL", "--"]
  // util-linux before 2.33 does not have the option. systemd ends the orphan there.
  return spawnSync("setpriv", [...options, "true"]).status === 0
    ? ["setpriv", ...options, ...command]
    : command
}
