/** The complete HTML document around a page. The browser's script keeps the page up to date. */
import { type Child, h } from "./element.ts"
import { brand, type Frame, header, tabTitle } from "./header.ts"
import { inScript, toHtml } from "./html.ts"
import { spriteHtml } from "./icons.ts"
import { draw } from "./pages/index.ts"
import type { View } from "./view.ts"

export interface DocumentOptions extends Frame {
  /** URL path of the script and the stylesheet, with a trailing slash. */
  readonly assets: string
  readonly view: View
}

export function viewDocument({ assets, view, ...frame }: DocumentOptions): string {
  const body = [
    h("a", { class: "skip", href: "#page" }, "Skip to content"),
    h("header", { id: "top" }, header(frame, view, view.now)),
    h("p", { id: "age", class: "age", role: "status" }),
    view.live.kind === "still"
      ? undefined
      : h("noscript", null, h("p", { class: "old" }, "This page is out of date. Reload it.")),
    h("main", { id: "page", tabindex: -1 }, draw(view.page, view.now)),
    h("dialog", { id: "question", "aria-labelledby": "question-text" }),
    h("div", { id: "answers" }),
  ]
  const state = `<script id="state" type="application/json">${inScript({ ...view, frame })}</script>`
  const script = h("script", { type: "module", src: `${assets}browser.js` })
  return wholeDocument(tabTitle(frame, view), assets, [...body, script].map(toHtml).join("") + state)
}

/** A page without data, for example to sign in. */
export function plainDocument(title: string, assets: string, ...content: readonly Child[]): string {
  const body = [
    h("header", null, h("div", { class: "top" }, brand())),
    h("main", null, h("div", null, h("div", { class: "panel alone" }, h("h1", null, title), ...content))),
  ]
  return wholeDocument(`${title} \u2013 Quorumbeat`, assets, body.map(toHtml).join(""))
}

function wholeDocument(title: string, assets: string, body: string): string {
  const head = [
    h("meta", { charset: "utf-8" }),
    h("meta", { name: "viewport", content: "width=device-width, initial-scale=1" }),
    h("meta", { name: "color-scheme", content: "light dark" }),
    h("title", null, title),
    h("link", { rel: "icon", type: "image/svg+xml", href: `${assets}icon.svg` }),
    h("link", { rel: "stylesheet", href: `${assets}style.css` }),
  ]
  return `<!doctype html><html lang="en"><head>${head.map(toHtml).join("")}</head><body>${spriteHtml()}${body}</body></html>\n`
}

/** Restricts the pages to the browser features that they need, and to their own origin. */
export const securityHeaders: Readonly<Record<string, string>> = {
  "content-security-policy": [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "connect-src 'self'",
    "worker-src 'self'",
    "img-src 'self'",
    "base-uri 'none'",
    "form-action 'self'",
    "frame-ancestors 'none'",
  ].join("; "),
  "cache-control": "no-store",
  // With `no-referrer`, browsers would not send the origin of a form.
  "referrer-policy": "same-origin",
  "x-content-type-options": "nosniff",
  "cross-origin-opener-policy": "same-origin",
  "cross-origin-resource-policy": "same-origin",
}
