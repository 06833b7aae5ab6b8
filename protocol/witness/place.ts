/** Where Cloudflare can create the witness of a cluster. */

/** Regions. Placement is best effort, and Cloudflare never moves an object afterwards. */
export const locations = {
  wnam: "western North America",
  enam: "eastern North America",
  sam: "South America",
  weur: "western Europe",
  eeur: "eastern Europe",
  apac: "Asia and the Pacific",
  oc: "Oceania",
  afr: "Africa",
  me: "the Middle East",
} as const
export type Location = keyof typeof locations

/** Data residency jurisdictions. Part of an object's identity. */
export const jurisdictions = ["eu", "fedramp", "fedramp-high", "us"] as const
export type Jurisdiction = (typeof jurisdictions)[number]

export function isLocation(text: string): text is Location {
  return Object.hasOwn(locations, text)
}

export function isJurisdiction(text: string): text is Jurisdiction {
  return jurisdictions.some((each) => each === text)
}

/** The HTTP header in which a node gets its pass, and sends it back with each post (SPEC W28). */
export const passHeader = "witness-pass"

/** Marks the answers of a self-hosted witness, which look like a Worker's behind Cloudflare Tunnel. */
export const ownHostHeader = "witness-host"
