/**
 * Puts the key `settings` into the server's files, so that a reload applies it (SPEC PG16). A setting that
 * PostgreSQL rejects is never written, and settings with which the server does not start are taken back.
 */
import { join } from "node:path"
import { isSameData } from "../../../../protocol/canonical.ts"
import { firstFew } from "../../../../protocol/wording.ts"
import { settingsRejected } from "../../../core/step/replica.ts"
import { failureOf } from "../../resource.ts"
import { parsedSettings } from "../adoption/server-settings.ts"
import { inOneLine, isSetInFile } from "../agent-settings.ts"
import { requiredSettings } from "../description.ts"
import type { Instance } from "../instance.ts"
import { editOwned, readOwned } from "../owner.ts"
import { type Settings, withLowerCaseNames } from "../settings.ts"
import { settingsIn, withSettings } from "./settings-lines.ts"

/** In the data directory: the settings with which the server last started. */
const startedName = "quorumbeat.started-settings"
/** Also on the command line. In the file, it makes a server that is started by hand fit to be promoted. */
const forStartByHand: Settings = { wal_log_hints: "on" }

const fix = "Correct the key settings with quorumbeat config apply FILE."

export class ConfiguredSettings {
  readonly #instance: Instance
  /** The result of the last validation, and the key's value then. */
  #accepted: { readonly wanted: Settings; readonly usable: Settings } | undefined
  /** The key's value with which the server did not start, and the settings that it uses instead. */
  #takenBack: { readonly wanted: Settings; readonly usable: Settings } | undefined
  /** A slow validation must not overwrite the result of a later one. */
  #last: Promise<unknown> = Promise.resolve()

  constructor(instance: Instance) {
    this.#instance = instance
  }

  /** Whether the setting is left off the command line, where it would override the file. */
  isInFile(name: string): boolean {
    return Object.hasOwn(this.#wanted, name) && !Object.hasOwn(requiredSettings, name)
  }

  /** Also undoes ALTER SYSTEM of these names. Spawns a process only after a change of the key. */
  apply(): Promise<void> {
    const applied = this.#last.then(() => this.#apply())
    this.#last = failureOf(applied)
    return applied
  }

  async #apply(): Promise<void> {
    const wanted = this.#wanted
    if (!isSameData(this.#takenBack?.wanted, wanted)) this.#takenBack = undefined
    if (!isSameData(this.#accepted?.wanted, wanted))
      this.#accepted = { wanted, usable: await this.#validated(wanted) }
    // The data may have been given up or released during the validation.
    if (this.#instance.isManaged) this.#write((this.#takenBack ?? this.#accepted)?.usable ?? wanted)
  }

  /** The next start tries the key's settings again, for example because a library has been installed. */
  retry(): void {
    if (this.#takenBack === undefined) return
    this.#takenBack = undefined
    this.#accepted = undefined
  }

  /** Runs `start` with the key's settings and, if the server exits, with those of its last start. */
  async start(start: () => Promise<void>, signal: AbortSignal): Promise<void> {
    const { data, notes } = this.#instance
    await this.apply()
    const tried = this.#written
    try {
      await start()
      this.#noteStarted(tried)
    } catch (cause) {
      const usable = { ...settingsIn(readOwned(join(data, startedName)) ?? ""), ...forStartByHand }
      const names = Object.keys({ ...tried, ...usable }).filter((name) => tried[name] !== usable[name])
      if (signal.aborted || this.#instance.isRunning || names.length === 0) throw cause
      this.#takenBack = { wanted: this.#wanted, usable }
      this.#write(usable)
      await start().catch(() => {
        this.#takenBack = undefined
        this.#write(tried)
        throw cause
      })
      const text = `the server does not start with the new value of ${listed(names)}, and runs with the old one`
      notes.set(settingsRejected, {
        effect: "fault",
        text,
        fix: `Read ${this.#instance.installation.log}. ${fix}`,
      })
    }
  }

  /** For a server that was adopted, or started by release 0.2.0, and has no restart pending. */
  noteRunning(): void {
    if (readOwned(join(this.#instance.data, startedName)) === undefined) this.#noteStarted(this.#written)
  }

  #noteStarted(settings: Settings): void {
    const { data, owner } = this.#instance
    editOwned(owner, join(data, startedName), () => withSettings("", settings))
  }

  get #wanted(): Settings {
    const all = Object.entries(withLowerCaseNames(this.#instance.options.config.settings))
    const own = all.flatMap(([name, value]) => (isSetInFile(name) ? [] : [[name, inOneLine(name, value)]]))
    return { ...Object.fromEntries(own), ...forStartByHand }
  }

  get #written(): Settings {
    return settingsIn(this.#instance.settingsText)
  }

  #write(settings: Settings): void {
    if (isSameData(this.#written, settings)) return
    editOwned(this.#instance.owner, this.#instance.settingsFile, (text) => withSettings(text, settings))
    this.#instance.reloads.request()
  }

  /** A rejected setting keeps its previous value. */
  async #validated(wanted: Settings): Promise<Settings> {
    const written = this.#written
    const changed = Object.keys(wanted).filter(
      (name) => wanted[name] !== written[name] && !(name in forStartByHand),
    )
    const rejected = await rejectedOf(this.#instance, wanted, changed)
    const text = `PostgreSQL rejects the name or value of ${listed(rejected)} in the key settings`
    this.#instance.notes.set(
      settingsRejected,
      rejected.length === 0 ? undefined : { effect: "fault", text, fix },
    )
    const usable = Object.entries(wanted).flatMap(([name, value]) => {
      const kept = rejected.includes(name) ? written[name] : value
      return kept === undefined ? [] : [[name, kept] as const]
    })
    return Object.fromEntries(usable)
  }
}

/** PostgreSQL's messages are not used, because they contain the values, which may be secret. */
async function rejectedOf(
  instance: Instance,
  settings: Settings,
  names: readonly string[],
): Promise<readonly string[]> {
  if (names.length === 0) return []
  const accepts = async (some: readonly string[]): Promise<boolean> => {
    const chosen = Object.fromEntries(some.map((name) => [name, settings[name] ?? ""]))
    return (await failureOf(parsedSettings(instance, chosen))) === undefined
  }
  if (await accepts(names)) return []
  // Throws if the program fails for another reason.
  await parsedSettings(instance, forStartByHand)
  const rejected: string[] = []
  for (const name of names) if (!(await accepts([name]))) rejected.push(name)
  return rejected
}

/** A note has limited room. */
export function listed(names: readonly string[]): string {
  return firstFew(names.toSorted(), 6)
}
