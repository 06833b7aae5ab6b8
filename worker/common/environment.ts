/**
 * Bindings, secrets and variables of the Worker. `wrangler.toml` and the embedded witness use the same names.
 */

/** `Cluster` is the class of the Durable Object. Only code that calls the object needs to name it. */
export interface Environment<Cluster extends Rpc.DurableObjectBranded | undefined = undefined> {
  /** One object per cluster, named after the cluster, and one named `registryName`. */
  readonly CLUSTER: DurableObjectNamespace<Cluster>
  /** Secret: Ed25519 private key (JWK or PKCS 8) that signs replies. */
  readonly WITNESS_KEY?: string
  /** Secret: the key that is about to replace `WITNESS_KEY`, during a key rotation (SPEC W20). */
  readonly WITNESS_KEY_NEXT?: string
  /** Secret: SHA-256 of the operator's credential, 64 hexadecimal digits. */
  readonly OPERATOR_CREDENTIAL_SHA256?: string
  /** Secret: keys for the receivers' secrets (`alerts/sealing.ts`). Default: derived from `WITNESS_KEY`. */
  readonly RECEIVER_KEY?: string
  /**
   * Public address of this deployment, for links in notifications, for example `https://witness.example.com`.
   */
  readonly PUBLIC_URL?: string
  /** Posts per second that one cluster may make; default 40 (`http/rate-limit.ts`). */
  readonly POSTS_PER_SECOND?: string
  /** `free` (default), `paid`, or `none` for a witness of one's own. Only the free plan has a daily quota. */
  readonly WORKERS_PLAN?: string
  /** Jurisdiction of the objects of new clusters, for example `eu` (`common/place.ts`). Default: none. */
  readonly JURISDICTION?: string
  /** Origins whose pages may use the API in a browser, separated by spaces. Default: none. */
  readonly ALLOWED_ORIGINS?: string
  /** Cloudflare Access for the dashboard: the team, and the audience tag of the application. */
  readonly ACCESS_TEAM?: string
  readonly ACCESS_AUDIENCE?: string
  /** The scope of users who sign in through Access (`scopes.ts`). Default: `read`. */
  readonly ACCESS_SCOPE?: string
  /**
   * The dashboard's scripts and styles. Cloudflare serves them directly, so only the embedded witness uses
   * this binding.
   */
  readonly ASSETS?: Fetcher
  /** Set by the embedded witness: the id of the last restore of its data (SPEC W23). */
  readonly RESTORE_ID?: string
  /** "1" allows private addresses and plain HTTP, for a witness inside the operator's network. */
  readonly ALLOW_PRIVATE_RECEIVERS?: string
}
