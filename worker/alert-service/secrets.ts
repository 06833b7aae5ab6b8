/**
 * The receivers and the heartbeat's target. They contain credentials, so they are stored encrypted
 * (`alerts/sealing.ts`). They are decrypted on first use and then stay in memory.
 */
import { type AlertSecrets, noSecrets } from "../portable/alerts/rules/rules.ts"
import {
  isSealedByNewest,
  isSealedByWitnessKey,
  type KeyRing,
  openText,
  readKeyRing,
  sealText,
} from "../portable/alerts/sealing.ts"

export interface SecretsDependencies {
  readonly tables: {
    setting(name: string): string | undefined
    storeSetting(name: string, text: string): void
  }
  readonly cluster: () => string
  /** The Worker's secrets that contain the keys. */
  readonly environment: { readonly RECEIVER_KEY?: string; readonly WITNESS_KEY?: string }
}

export class StoredSecrets {
  readonly #dependencies: SecretsDependencies
  #known: AlertSecrets | undefined

  constructor(dependencies: SecretsDependencies) {
    this.#dependencies = dependencies
  }

  /** Makes the next `read` start from storage. */
  forget(): void {
    this.#known = undefined
  }

  /** Throws if the key is missing or wrong. */
  async read(): Promise<AlertSecrets> {
    if (this.#known !== undefined) return this.#known
    const { tables, cluster } = this.#dependencies
    const sealed = tables.setting("secrets")
    if (sealed === undefined) return noSecrets
    const ring = await this.#keyRing()
    const opened = await openText(ring, sealed, cluster())
    // The rules may have been replaced in the meantime.
    if (tables.setting("secrets") !== sealed) return this.read()
    if (opened.kind === "error")
      throw new Error(`the receivers' secrets cannot be decrypted: ${opened.error}`)
    const secrets: AlertSecrets = JSON.parse(opened.value)
    this.#known = secrets
    if (!isSealedByNewest(ring, sealed)) {
      const renewed = await this.seal(secrets)
      if (tables.setting("secrets") === sealed) tables.storeSetting("secrets", renewed)
    }
    return secrets
  }

  /**
   * Whether the secrets can only be read with the witness's own key. If there is a newer key, they are
   * encrypted with that one first.
   */
  async needWitnessKey(): Promise<boolean> {
    this.forget()
    try {
      await this.read()
    } catch {
      // The secrets are already lost.
      return false
    }
    const sealed = this.#dependencies.tables.setting("secrets")
    return sealed !== undefined && isSealedByWitnessKey(sealed)
  }

  /** Encrypts secrets for `store`, which must run in a transaction and so cannot wait for the encryption. */
  async seal(secrets: AlertSecrets): Promise<string> {
    return sealText(await this.#keyRing(), JSON.stringify(secrets), this.#dependencies.cluster())
  }

  store(sealed: string): void {
    this.#dependencies.tables.storeSetting("secrets", sealed)
    this.forget()
  }

  async #keyRing(): Promise<KeyRing> {
    const { RECEIVER_KEY, WITNESS_KEY } = this.#dependencies.environment
    const ring = await readKeyRing(RECEIVER_KEY, WITNESS_KEY)
    if (ring.kind === "error") throw new Error(`the secret RECEIVER_KEY cannot be used: ${ring.error}`)
    return ring.value
  }
}
