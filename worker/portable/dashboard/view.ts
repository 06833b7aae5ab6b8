/** The messages between server and browser. */
import type { Page } from "./pages/index.ts"

/** A page with its age, as the server sends it. */
export interface View {
  readonly page: Page
  /** The server's clock when it sent this, in ms. */
  readonly now: number
  /** Age of the values at that time, in ms. */
  readonly age: number
  /** At this age the page marks its values as stale and turns grey. Undefined if they never go stale. */
  readonly staleAfter: number | undefined
  readonly live: Live
  /** The cluster's state in a word or two, such as `At risk`. The tab's title starts with it. */
  readonly state?: string | undefined
  /** Shown in the navigation, on the pages that know it. */
  readonly openIncidents?: number | undefined
}

/** How the page stays up to date. Paths are relative to the page. */
export type Live =
  | { readonly kind: "stream"; readonly path: string }
  /** `idleEvery` applies to a page that has not been used for some minutes. */
  | { readonly kind: "poll"; readonly path: string; readonly every: number; readonly idleEvery?: number }
  | { readonly kind: "still" }

/** The response to a request from the page. */
export interface ActionResult {
  readonly message: string
  readonly isDone: boolean
  /** It is not confirmed, but may still take effect. */
  readonly isUncertain?: boolean
  /** It was accepted, but may not have the effect that the user expects. */
  readonly warnings?: readonly string[]
}
