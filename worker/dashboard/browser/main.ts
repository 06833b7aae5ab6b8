/**
 * Keeps a page up to date and handles its buttons. The server has already rendered the page. Buttons and
 * forms describe their requests in `data-` attributes.
 */
import { h } from "../element.ts"
import { type Frame, header, tabTitle } from "../header.ts"
import { type Choices, draw } from "../pages/index.ts"
import { Polling } from "../polling.ts"
import type { View } from "../view.ts"
import { durationText } from "../words.ts"
import { handleActions, isSignedOut } from "./actions.ts"
import { drawInto } from "./draw.ts"
import { followWhatIf } from "./what-if-controls.ts"
import { followZone } from "./zone.ts"

const state = document.querySelector("#state")?.textContent
const main = document.querySelector("main")

if (state !== null && state !== undefined && main !== null) start(JSON.parse(state), main)

function start({ frame, ...first }: View & { readonly frame: Frame }, main: HTMLElement): void {
  document.documentElement.classList.add("scripted")
  const top = document.querySelector<HTMLElement>("#top")
  let view: View = first
  let age = stopwatch()
  let choices: Choices = {}
  const polling = new Polling(first.live, performance.now())

  const show = (): void => drawInto(main, draw(view.page, view.now + age(), choices))
  const checkAge = (): void => {
    const isStale = view.age + age() > (polling.staleAfter(view.staleAfter) ?? Number.POSITIVE_INFINITY)
    showAge(isStale ? view.age + age() : undefined)
    if (top !== null) drawInto(top, header(frame, view, view.now + age()))
    document.title = tabTitle(frame, isStale ? { state: "Out of date" } : view)
  }
  const update = (next: View): void => {
    view = next
    age = stopwatch()
    simulate(view.page)
    show()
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
  handleActions(follow(view.live, polling, update))
  simulate(view.page)
}

/** The monotonic clock may stand still while the computer sleeps, and the wall clock may be set back. */
function stopwatch(): () => number {
  const [monotonic, wall] = [performance.now(), Date.now()]
  return () => Math.max(performance.now() - monotonic, Date.now() - wall)
}

/** Greys the page and shows the age of its values. `undefined` while they are current. */
function showAge(age: number | undefined): void {
  document.documentElement.classList.toggle("stale", age !== undefined)
  const line = document.querySelector<HTMLElement>("#age")
  if (line === null) return
  if (age === undefined) return drawInto(line, undefined)
  // A screen reader announces the first sentence once, and not each new age.
  const counter = h("span", { "aria-live": "off" }, `These values are ${durationText(age)} old.`)
  drawInto(line, h("span", null, "No updates are arriving. ", counter))
}

/** Returns a function that polls for updates immediately. */
function follow(live: View["live"], polling: Polling, update: (view: View) => void): () => void {
  if (live.kind === "stream") {
    const stream = new EventSource(live.path)
    stream.addEventListener("message", ({ data }) => update(JSON.parse(data)))
    // The server refused the stream, so the browser does not reconnect automatically.
    stream.addEventListener("error", () => {
      if (stream.readyState === EventSource.CLOSED) setTimeout(() => location.reload(), 5_000)
    })
  } else if (live.kind === "poll") {
    const poll = async (): Promise<void> => {
      // Skip hidden pages, because each poll costs the witness a request.
      if (document.visibilityState === "hidden") return
      const response = await fetch(live.path, { redirect: "manual" }).catch(() => undefined)
      if (response?.ok === true) update(await response.json())
      else if (response !== undefined && isSignedOut(response)) location.reload()
    }
    setInterval(() => polling.isDue(performance.now()) && void poll(), live.every)
    for (const type of ["pointerdown", "keydown", "visibilitychange"])
      document.addEventListener(type, () => polling.noteUse(performance.now()))
    document.addEventListener("visibilitychange", () => void poll())
    return () => void poll()
  }
  return () => undefined
}
