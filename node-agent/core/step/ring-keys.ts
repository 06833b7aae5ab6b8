/**
 * A node's ring keys during a key rotation (SPEC KR), and the requests that the node makes to its host. The
 * core knows keys only by name. The types are in this layer because events and effects carry them.
 */
import type { NodeId } from "../../../protocol/units.ts"

/** The key's id, a dot, and a fingerprint that does not reveal the key. */
export type RingKeyName = string

export type RingKeys =
  | { readonly kind: "settled"; readonly key: RingKeyName }
  /** Both keys are accepted. Frames are sealed with the old key in `accepting`, the new one in `sending`. */
  | { readonly kind: "accepting" | "sending"; readonly key: RingKeyName; readonly former: RingKeyName }

/** A change to the key files. The outcome is `ring-keys-changed` or `ring-keys-failed`. */
export type RingKeyChange =
  /** Generate a new key, and accept it. */
  | { readonly kind: "create" }
  /** Accept the key in this copy, which `from` has sealed for this node. */
  | { readonly kind: "take"; readonly from: NodeId; readonly key: RingKeyName; readonly copy: string }
  /** Seal with the new key. */
  | { readonly kind: "send" }
  /** Stop accepting the old key. */
  | { readonly kind: "drop" }

/** A message that transfers the new key (SPEC KR5). The outcome, if any, is `ring-key-sealed`. */
export type RingKeyLetter =
  /** Write a request for a copy of `key`, to be sent to the node `to`. */
  | { readonly kind: "request"; readonly to: NodeId; readonly key: RingKeyName }
  /** Seal a copy of `key` for the node that wrote the request. */
  | {
      readonly kind: "copy"
      readonly to: NodeId
      readonly key: RingKeyName
      readonly request: string
    }

/** The key's id, as used in datagrams. */
export function ringKeyId(name: RingKeyName): number {
  return Number(name.split(".")[0])
}
