/** Keeps the demo's control bar up to date, sends its orders, and leaves the view of a node that is down. */
import { drawInto } from "../../../../worker/portable/dashboard/browser/draw.ts"
import type { Element as Drawn } from "../../../../worker/portable/dashboard/element.ts"

interface Update {
  readonly bar: Drawn
  /** The page to open instead of this one. */
  readonly goTo?: string
}

const interval = 250
const place = document.querySelector<HTMLElement>("#demo")
if (place !== null) void start(place)

async function start(place: HTMLElement): Promise<void> {
  document.documentElement.classList.add("scripted")
  place.addEventListener("click", ({ target }) => {
    const order = target instanceof Element && target.closest<HTMLElement>("button")?.dataset.demoOrder
    // The next update shows the result, or that the demo has ended.
    if (order) fetch(order, { method: "POST" }).catch(() => undefined)
  })
  for (;;) {
    const update = document.hidden ? undefined : await fetchUpdate(place)
    if (update !== undefined) drawInto(place, update.bar)
    if (update?.goTo !== undefined) location.replace(update.goTo)
    // Another `replace` would cancel a page that is slow to load.
    await new Promise((resolve) => setTimeout(resolve, update?.goTo === undefined ? interval : 20_000))
  }
}

async function fetchUpdate(place: HTMLElement): Promise<Update | undefined> {
  const response = await fetch(place.dataset.updates ?? "").catch(() => undefined)
  const json = response?.ok ? await response.text().catch(() => undefined) : undefined
  // JSON has turned each missing child into null.
  if (json !== undefined) return JSON.parse(json, (_key, value) => value ?? undefined)
  const text = "The demo has ended, or you have signed out. See its terminal."
  const hint = { tag: "p", attributes: { class: "demo-hint", role: "status" }, children: [text] }
  return { bar: hint }
}
