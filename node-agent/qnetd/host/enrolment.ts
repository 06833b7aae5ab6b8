/**
 * The credentials with which a node gets the vote of one Corosync cluster from a witness. `quorumbeat qnetd
 * register` creates them on one node, and a token carries them to the others. Each cluster has a file, which
 * only root can read.
 *
 * All nodes share a secret, as they share Corosync's `authkey`. The key of each node is derived from it, so
 * the witness knows the keys of all nodes after one registration.
 */
import { createPrivateKey, hkdfSync, randomBytes } from "node:crypto"
import { existsSync, mkdirSync, readdirSync, rmSync } from "node:fs"
import { join } from "node:path"
import * as v from "valibot"
import { parseJsonAs } from "../../../protocol/json.ts"
import { pastedWord } from "../../../protocol/pasted.ts"
import { caught, err, ok, type Result, unlessMissing } from "../../../protocol/result.ts"
import { nameSchema, wholeSchema, witnessIdSchema } from "../../../protocol/witness/schemas.ts"
import { type NodeKey, readSecret } from "../../host/files/key.ts"
import { replaceFileNow } from "../../host/files/replace.ts"
import { checkedBody, withChecksum } from "../../host/joining/token.ts"

export const enrolmentSchema = v.object({
  format: v.literal(1),
  /** `totem.cluster_name` of corosync.conf. */
  corosync_cluster: v.pipe(v.string(), v.minLength(1), v.maxLength(255)),
  /** The name at the witness. */
  cluster: nameSchema,
  url: v.pipe(v.string(), v.url()),
  /** Ed25519 key that signs the witness's replies, 32 bytes in base64url. */
  public_key: v.pipe(v.string(), v.regex(/^[\w-]{43}$/)),
  /** Incarnation of the witness's object. Another object would not know who has the vote. */
  witness: witnessIdSchema,
  /** The configuration that the witness knew when the file was created. Replies report newer ones. */
  version: wholeSchema,
  checksum: v.pipe(v.string(), v.minLength(1), v.maxLength(128)),
  /** 32 bytes in base64url. */
  secret: v.pipe(v.string(), v.regex(/^[\w-]{43}$/)),
})

/** The field names are those of the file. */
export type Enrolment = v.InferOutput<typeof enrolmentSchema>

const ending = ".json"

/** Reads the files of all clusters. The error names the first file that cannot be used. */
export function readEnrolments(directory: string): Result<readonly Enrolment[], string> {
  const enrolments: Enrolment[] = []
  for (const name of namesIn(directory)) {
    const path = join(directory, name)
    const text = readSecret(path)
    if (text.kind === "error") return text
    const enrolment = parseJsonAs(enrolmentSchema, text.value)
    if (enrolment === undefined)
      return err(`${path}: not a file of this program; run \`quorumbeat qnetd install TOKEN\` again`)
    enrolments.push(enrolment)
  }
  return ok(enrolments)
}

/** `replaced` is the earlier file of the same Corosync cluster, which may have another name. */
export function writeEnrolment(
  directory: string,
  enrolment: Enrolment,
  replaced?: Enrolment,
): Result<string, string> {
  if (!v.is(nameSchema, enrolment.cluster))
    return err("the cluster's name at the witness is not a valid name")
  const path = join(directory, `${enrolment.cluster}${ending}`)
  const present = readSecret(path)
  const owner =
    present.kind === "ok" ? parseJsonAs(enrolmentSchema, present.value)?.corosync_cluster : undefined
  if (owner !== undefined && owner !== enrolment.corosync_cluster)
    return err(`${path}: belongs to the Corosync cluster ${owner}; delete it if that cluster is gone`)
  return caught(`${path}: cannot be written`, () => {
    mkdirSync(directory, { recursive: true, mode: 0o755 })
    const text = `${JSON.stringify(enrolment, null, 2)}\n`
    replaceFileNow(path, text, { mode: 0o400, survives: "replacement" })
    if (replaced !== undefined && replaced.cluster !== enrolment.cluster)
      rmSync(join(directory, `${replaced.cluster}${ending}`))
    return path
  })
}

/**
 * The secret for a new registration. It is stored before the witness learns of it, so that a command that
 * was interrupted recognizes its own registration when it is repeated.
 */
export function pendingSecret(directory: string, corosyncCluster: string): Result<string, string> {
  const path = pendingPath(directory, corosyncCluster)
  if (existsSync(path)) return readSecret(path)
  return caught(`${path}: cannot be written`, () => {
    const secret = randomBytes(32).toString("base64url")
    mkdirSync(directory, { recursive: true, mode: 0o755 })
    replaceFileNow(path, secret, { mode: 0o400, survives: "replacement" })
    return secret
  })
}

export function forgetPendingSecret(directory: string, corosyncCluster: string): void {
  rmSync(pendingPath(directory, corosyncCluster), { force: true })
}

function pendingPath(directory: string, corosyncCluster: string): string {
  return join(directory, `${encodeURIComponent(corosyncCluster)}.pending`)
}

function namesIn(directory: string): readonly string[] {
  return unlessMissing(() => readdirSync(directory).filter((name) => name.endsWith(ending))) ?? []
}

const prefix = "qbq1"

/** The token that an operator copies to the other nodes. It contains the secret. */
export function writeToken(enrolment: Enrolment): string {
  return prefix + withChecksum(Buffer.from(JSON.stringify(enrolment)))
}

/** The error never contains the token. */
export function readToken(text: string): Result<Enrolment, string> {
  const token = pastedWord(text)
  if (!token.startsWith(prefix))
    return err(
      `a token begins with ${prefix}; copy the whole command that \`quorumbeat qnetd register\` printed`,
    )
  const enrolment = parseJsonAs(enrolmentSchema, checkedBody(token.slice(prefix.length))?.toString("utf8"))
  return enrolment === undefined ? err("the token is incomplete or corrupted; copy it again") : ok(enrolment)
}

/** In PKCS #8 form, an Ed25519 private key is this prefix followed by its 32 bytes (RFC 8410). */
const privateKeyHeader = Buffer.from("302e020100300506032b657004220420", "hex")

/** The key that signs a node's posts to the witness. */
export function nodeKeyOf({ secret, cluster }: Pick<Enrolment, "secret" | "cluster">, node: number): NodeKey {
  const purpose = `quorumbeat qnetd node ${node}`
  const bytes = hkdfSync("sha256", Buffer.from(secret, "base64url"), cluster, purpose, 32)
  const key = Buffer.concat([privateKeyHeader, Buffer.from(bytes)])
  const privateKey = createPrivateKey({ key, format: "der", type: "pkcs8" })
  return { privateKey, publicKey: String(privateKey.export({ format: "jwk" }).x) }
}
