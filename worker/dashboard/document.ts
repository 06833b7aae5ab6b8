/** The complete HTML document around a page. The browser's script keeps the page up to date. */
import { type Child, h } from "./element.ts"
import { inScript, toHtml } from "./html.ts"
import { draw } from "./pages/index.ts"
import type { View } from "./view.ts"

export interface DocumentOptions {
  readonly title: string
  readonly cluster: string
  /** The pages and their labels. */
  readonly navigation: readonly { readonly href: string; readonly label: string; readonly isHere: boolean }[]
  /** URL path of the script and the stylesheet, with a trailing slash. */
  readonly assets: string
  readonly view: View
}

export function viewDocument({ title, cluster, navigation, assets, view }: DocumentOptions): string {
  const links = navigation.map(({ href, label, isHere }) =>
    h("a", { href, "aria-current": isHere ? "page" : undefined }, label),
  )
  const body = [
    h("a", { class: "skip", href: "#page" }, "Skip to content"),
    h("header", null, h("h1", null, cluster), h("nav", { "aria-label": "Pages" }, ...links)),
    h("p", { id: "age", class: "age", role: "status" }),
    view.live.kind === "still"
      ? undefined
      : h("noscript", null, h("p", { class: "old" }, "This page is out of date. Reload it.")),
    h("main", { id: "page", tabindex: -1 }, draw(view.page, view.now)),
    h("dialog", { id: "question", "aria-labelledby": "question-text" }),
    h("p", { id: "answer", role: "status" }),
  ]
  const state = `<script id="state" type="application/json">${inScript(view)}</script>`
  const script = h("script", { type: "module", src: `${assets}browser.js` })
  return wholeDocument(`${title} \u2013 ${cluster}`, assets, [...body, script].map(toHtml).join("") + state)
}

/** A page without data, for example to sign in. */
export function plainDocument(title: string, assets: string, ...content: readonly Child[]): string {
  return wholeDocument(title, assets, toHtml(h("main", null, h("h1", null, title), ...content)))
}

function wholeDocument(title: string, assets: string, body: string): string {
  const head = [
    h("meta", { charset: "utf-8" }),
    h("meta", { name: "viewport", content: "width=device-width, initial-scale=1" }),
    h("meta", { name: "color-scheme", content: "light dark" }),
    h("title", null, title),
    h("link", { rel: "stylesheet", href: `${assets}style.css` }),
  ]
  return `<!doctype html><html lang="en"><head>${head.map(toHtml).join("")}</head><body>${body}</body></html>\n`
}

/** Restricts the pages to the browser features that they need, and to their own origin. */
export const securityHeaders: Readonly<Record<string, string>> = {
  "content-security-policy": [
    "default-src 'none'",
    ...["script-src 'self'", "style-src 'self'", "connect-src 'self'", "worker-src 'self'", "img-src 'self'"],
    ...["base-uri 'none'", "form-action 'self'", "frame-ancestors 'none'"],
  ].join("; "),
  "cache-control": "no-store",
  // With `no-referrer`, browsers would not send the origin of a form.
  "referrer-policy": "same-origin",
  "x-content-type-options": "nosniff",
  "cross-origin-opener-policy": "same-origin",
  "cross-origin-resource-policy": "same-origin",
}
