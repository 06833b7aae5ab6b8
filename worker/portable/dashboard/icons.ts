/** The icons. Each document contains their shapes once, and `icon` refers to them. */
import { type Element, h } from "./element.ts"

const solid = 'fill="currentColor" stroke="none"'

const shapes = {
  arrow: ['<path d="M8 3v10m-4-4 4 4 4-4"/>'],
  ask: [
    '<path d="M5.3 5.8a2.7 2.7 0 1 1 4 2.4C8.5 8.7 8 9.1 8 10"/>',
    `<circle cx="8" cy="12.7" r="1" ${solid}/>`,
  ],
  bell: ['<path d="M3 11.5h10l-1.2-2V6.3a3.8 3.8 0 0 0-7.6 0v3.2zM6.8 14h2.4"/>'],
  clock: ['<circle cx="8" cy="8" r="6.5"/>', '<path d="M8 4.5V8l2.3 1.5"/>'],
  copy: [
    '<rect x="5.5" y="5.5" width="8" height="8" rx="1.5"/>',
    '<path d="m2.5 10.5v-6.5a1.5 1.5 0 0 1 1.5-1.5h6.5"/>',
  ],
  cross: ['<path d="m4 4 8 8m0-8-8 8"/>'],
  down: ['<circle cx="8" cy="8" r="6.5"/>', '<path d="m5.7 5.7 4.6 4.6m0-4.6-4.6 4.6"/>'],
  empty: ['<rect x="2" y="2" width="12" height="12" rx="3" stroke-width="2"/>'],
  full: [`<rect x="1" y="1" width="14" height="14" rx="3" ${solid}/>`],
  half: ['<circle cx="8" cy="8" r="6.5"/>', `<path d="M8 4a4 4 0 0 1 0 8z" ${solid}/>`],
  info: ['<circle cx="8" cy="8" r="6.5"/>', '<path d="M8 7.5V11M8 5v.1"/>'],
  live: ['<path d="M1 8.5h3l2-5 3.5 9 2-4H15"/>'],
  logo: [
    '<path d="M8 3.2 2.8 12.4h10.4z" stroke-width="1.2"/>',
    `<circle cx="8" cy="3.4" r="2.6" ${solid}/>`,
    `<circle cx="2.8" cy="12.4" r="2.2" ${solid}/>`,
    `<circle cx="13.2" cy="12.4" r="2.2" ${solid}/>`,
  ],
  more: [
    `<circle cx="3" cy="8" r="1.3" ${solid}/>`,
    `<circle cx="8" cy="8" r="1.3" ${solid}/>`,
    `<circle cx="13" cy="8" r="1.3" ${solid}/>`,
  ],
  never: ['<circle cx="8" cy="8" r="6.5" stroke-dasharray="2 3.1"/>'],
  next: ['<path d="M3 3.5v3a3 3 0 0 0 3 3h7m-3-3 3 3-3 3"/>'],
  node: [
    '<rect x="2" y="2.5" width="12" height="4.5" rx="1.2"/>',
    '<rect x="2" y="9" width="12" height="4.5" rx="1.2"/>',
    `<circle cx="4.8" cy="4.75" r="0.7" ${solid}/>`,
    `<circle cx="4.8" cy="11.25" r="0.7" ${solid}/>`,
  ],
  ok: ['<circle cx="8" cy="8" r="6.5"/>', '<path d="m5.2 8.2 2 2 3.6-4"/>'],
  rest: ['<path d="M6 4.5v7m4-7v7"/>'],
  risk: [
    '<path d="M8 1.9 14.7 13.6H1.3z"/>',
    '<path d="M8 6.3v3"/>',
    `<circle cx="8" cy="11.4" r="0.8" ${solid}/>`,
  ],
  run: ['<path d="M5 3.8v8.4L12 8z" fill="currentColor"/>'],
  silent: ['<circle cx="8" cy="8" r="6.5"/>', '<path d="m3.5 12.5 9-9"/>'],
  tick: ['<path d="m3.5 8.5 3 3 6-7"/>'],
  vote: [
    '<path d="M8 2v11.5M5 13.5h6M3.2 4h9.6M3.2 4 1.2 8.8a2 1.5 0 0 0 4 0zm9.6 0-2 4.8a2 1.5 0 0 0 4 0z" stroke-width="1.2"/>',
  ],
  wire: ['<path d="M-4 8h24" stroke-width="2"/>'],
  x: ['<path d="m2.5 2.5 11 11m0-11-11 11" stroke-width="3"/>'],
} as const

export type IconName = keyof typeof shapes

/** Decoration: a word beside it must say the same. */
export function icon(name: IconName, classes = ""): Element {
  const attributes = { class: `i ${classes}`.trim(), "aria-hidden": "true" }
  return h("svg", attributes, h("use", { href: `#icon-${name}` }))
}

export function spriteHtml(): string {
  const symbols = Object.entries(shapes).map(
    ([name, shape]) => `<symbol id="icon-${name}" viewBox="0 0 16 16">${shape.join("")}</symbol>`,
  )
  return `<svg class="sprite" aria-hidden="true">${symbols.join("")}</svg>`
}
