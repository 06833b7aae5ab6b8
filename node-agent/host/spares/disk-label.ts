/**
 * What marks a disk as a heartbeat disk (SPEC SL7.1, SL7.2): a header for the agents, and a signature for
 * `blkid` and `wipefs`.
 *
 * Releases up to 0.4.0 compare the whole header, so the signature has to be elsewhere. libblkid knows only a
 * fixed list of formats. The second header of LUKS2 lies outside the first block, and has a label. This one
 * has no keys, UUID or checksum, so nothing can open or mount it.
 */
import { blockBytes } from "./disk-place.ts"

const luksMagic = Buffer.from("SKUL\xba\xbe", "latin1")
const luksFields = { version: 6, size: 8, label: 24, subsystem: 208, offset: 256 }

/** The last block of the first place. */
export const signatureAt = 4 * blockBytes

export const signature = luksHeader()

function luksHeader(): Buffer {
  const block = Buffer.alloc(blockBytes)
  luksMagic.copy(block)
  block.writeUInt16BE(2, luksFields.version)
  block.writeBigUInt64BE(BigInt(signatureAt), luksFields.size)
  block.write("quorumbeat", luksFields.label)
  block.write("heartbeat-disk", luksFields.subsystem)
  block.writeBigUInt64BE(BigInt(signatureAt), luksFields.offset)
  return block
}

/** `wipefs` erases only the magic. */
export function isWiped(block: Buffer): boolean {
  return block[0] === 0 && block.subarray(luksMagic.length).equals(signature.subarray(luksMagic.length))
}

export function headerOf(cluster: string): Buffer {
  const header = Buffer.alloc(blockBytes)
  header.write(`quorumbeat spare link, format 1\ncluster ${cluster}\n`)
  return header
}

/** Undefined if the block is no header. */
export function clusterIn(block: Buffer): string | undefined {
  return /^quorumbeat spare link, format \d+\ncluster (\S+)\n/.exec(block.toString("latin1"))?.[1]
}
