/**
 * Keeps a page up to date and handles its buttons. The server has already rendered the page. Buttons and
 * forms describe their requests in `data-` attributes.
 */
import { h } from "../element.ts"
import { type Frame, header, tabTitle } from "../header.ts"
import { stalePage } from "../out-of-date.ts"
import { type Choices, draw } from "../pages/index.ts"
import { Polling } from "../polling.ts"
import type { View } from "../view.ts"
import { durationText } from "../words.ts"
import { closeOutdatedQuestion, handleActions, isSignedOut } from "./actions.ts"
import { drawInto } from "./draw.ts"
import { followWhatIf } from "./what-if-controls.ts"
import { followZone } from "./zone.ts"

/** In ms. */
const pollTimeout = 8_000

const state = document.querySelector("#state")?.textContent
const main = document.querySelector("main")

if (state !== null && state !== undefined && main !== null) start(JSON.parse(state), main)

function start({ frame, ...first }: View & { readonly frame: Frame }, main: HTMLElement): void {
  document.documentElement.classList.add("scripted")
  const top = document.querySelector<HTMLElement>("#top")
  let view: View = first
  let age = stopwatch()
  let choices: Choices = {}
  /** Why the last attempt to get an update failed. */
  let failure: string | undefined
  /** Why the page is drawn as stale. */
  let staleness: string | undefined
  const polling = new Polling(first.live, performance.now())

  const show = (): void => {
    const page = staleness === undefined ? view.page : stalePage(view.page, view.now - view.age, staleness)
    drawInto(main, draw(page, view.now + age(), choices))
  }
  const checkAge = (): void => {
    const isOld = view.age + age() > (polling.staleAfter(view.staleAfter) ?? Number.POSITIVE_INFINITY)
    const before = staleness
    staleness = failure ?? (isOld ? "No updates are arriving." : undefined)
    if (staleness !== before) show()
    showAge(view.age + age(), staleness)
    if (top !== null) drawInto(top, header(frame, view, view.now + age()))
    document.title = tabTitle(frame, staleness !== undefined ? { state: "Out of date" } : view)
  }
  const update = (next: View): void => {
    view = next
    age = stopwatch()
    failure = undefined
    simulate(view.page)
    checkAge()
    show()
    // The questions on the other pages are about one incident or notification, whatever becomes of it.
    if (view.page.kind === "overview" || view.page.kind === "heartbeats") closeOutdatedQuestion()
  }
  const fail = (reason: string): void => {
    failure = reason
    checkAge()
  }
  const choose = (chosen: Choices): void => {
    choices = { ...choices, ...chosen }
    show()
  }
  const simulate = followWhatIf((whatIf) => choose({ whatIf }))

  followZone(() => {
    show()
    checkAge()
  })
  show()
  checkAge()
  setInterval(checkAge, 1_000)
  handleActions(follow(view.live, polling, update, fail))
  simulate(view.page)
}

/** The monotonic clock may stand still while the computer sleeps, and the wall clock may be set back. */
function stopwatch(): () => number {
  const monotonic = performance.now()
  const wall = Date.now()
  return () => Math.max(performance.now() - monotonic, Date.now() - wall)
}

/** Greys the page and shows the age of its values. There is no `reason` while they are current. */
function showAge(age: number, reason: string | undefined): void {
  document.documentElement.classList.toggle("stale", reason !== undefined)
  const line = document.querySelector<HTMLElement>("#age")
  if (line === null) return
  if (reason === undefined) return drawInto(line, undefined)
  // A screen reader announces the first sentence once, and not each new age.
  const counter = h("span", { "aria-live": "off" }, `These values are ${durationText(age)} old.`)
  drawInto(line, h("span", null, `${reason} `, counter))
}

/** Returns a function that polls for updates immediately. */
function follow(
  live: View["live"],
  polling: Polling,
  update: (view: View) => void,
  fail: (reason: string) => void,
): () => void {
  if (live.kind === "stream") {
    const stream = new EventSource(live.path)
    stream.addEventListener("message", ({ data }) => update(JSON.parse(data)))
    stream.addEventListener("no-agent", () => fail("The agent of this node does not answer."))
    stream.addEventListener("error", () => {
      fail("The dashboard server does not answer.")
      // The server refused the stream, so the browser does not reconnect automatically.
      if (stream.readyState === EventSource.CLOSED) setTimeout(() => location.reload(), 5_000)
    })
  } else if (live.kind === "poll") {
    const poll = async (): Promise<void> => {
      // Skip hidden pages, because each poll costs the witness a request.
      if (document.visibilityState === "hidden") return
      try {
        const response = await fetch(live.path, {
          redirect: "manual",
          signal: AbortSignal.timeout(pollTimeout),
        })
        if (response.ok) update(await response.json())
        else if (isSignedOut(response)) location.reload()
        else fail(`The witness answers with error ${response.status}.`)
      } catch {
        fail("The witness does not answer.")
      }
    }
    setInterval(() => polling.isDue(performance.now()) && void poll(), live.every)
    for (const type of ["pointerdown", "keydown", "visibilitychange"])
      document.addEventListener(type, () => polling.noteUse(performance.now()))
    document.addEventListener("visibilitychange", () => void poll())
    return () => void poll()
  }
  return () => undefined
}
