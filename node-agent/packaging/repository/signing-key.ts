/** The GPG key that signs a repository. Its secret part stays in the user's keyring. */
import { execFileSync, spawnSync } from "node:child_process"
import { existsSync } from "node:fs"

const ownName = "Quorumbeat package repository"

export interface SigningKey {
  readonly fingerprint: string
  readonly isNew: boolean
}

/**
 * Chooses the key that `published` has, else the named one, else one from an earlier run, else a new one.
 * Throws if the repository would change its key, because the nodes would refuse it from then on.
 */
export function signingKey(named: string | undefined, published: string): SigningKey {
  const current = existsSync(published)
    ? fingerprintsIn(gpg(["--with-colons", "--show-keys", published]))[0]
    : undefined
  const wanted = named ?? current
  const [found, ...others] = secretKeys(wanted ?? `=${ownName}`)
  if (others.length > 0)
    throw new Error(`several keys match, so name one with --key: ${[found, ...others].join(", ")}`)
  if (found === undefined && wanted !== undefined)
    throw new Error(
      `your GnuPG keyring has no secret key ${wanted}: import it with gpg --import, or set GNUPGHOME`,
    )
  if (current !== undefined && found !== current)
    throw new Error(
      `the nodes trust the key ${current} for this repository: omit --key, or use a new directory`,
    )
  if (found !== undefined) return { fingerprint: found, isNew: false }
  // RSA, because rpm of RHEL 8 and SLES 15 cannot verify Ed25519.
  gpg(["--batch", "--passphrase", "", "--quick-generate-key", ownName, "rsa3072", "sign", "never"])
  return { fingerprint: secretKeys(`=${ownName}`)[0] ?? "", isNew: true }
}

export function publicKey({ fingerprint }: SigningKey): string {
  return gpg(["--armor", "--export-options", "export-minimal", "--export", fingerprint])
}

/** Writes the signature of `file` to `output`. `--clearsign` includes the text. */
export function sign(
  key: SigningKey,
  how: "--clearsign" | "--detach-sign",
  file: string,
  output: string,
): void {
  gpg(["--local-user", key.fingerprint, "--digest-algo", "SHA256", "--armor", "--output", output, how, file])
}

function secretKeys(name: string): readonly string[] {
  const { stdout } = spawnSync("gpg", ["--with-colons", "--list-secret-keys", "--", name], {
    encoding: "utf8",
  })
  return fingerprintsIn(stdout)
}

/** Fingerprints of the primary keys in a listing. */
function fingerprintsIn(listing: string): readonly string[] {
  return [...listing.matchAll(/^(?:pub|sec):.*\nfpr:+([0-9A-F]+):/gm)].flatMap((match) => match[1] ?? [])
}

function gpg(words: readonly string[]): string {
  // gpg finds the terminal for a passphrase through its input.
  return execFileSync("gpg", words, { encoding: "utf8", stdio: ["inherit", "pipe", "pipe"] })
}
