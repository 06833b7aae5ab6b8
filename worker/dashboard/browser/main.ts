/**
 * Keeps a page up to date and handles its buttons. The server has already rendered the page. Buttons and
 * forms describe their requests in `data-` attributes.
 */
import { printable } from "../../../protocol/printable.ts"
import { type Frame, header, tabTitle } from "../header.ts"
import { type Choices, draw } from "../pages/index.ts"
import { Polling } from "../polling.ts"
import { showTimesIn } from "../time.ts"
import type { Answered, View } from "../view.ts"
import { drawInto } from "./draw.ts"

const state = document.querySelector("#state")?.textContent
const main = document.querySelector("main")

if (state !== null && state !== undefined && main !== null) start(JSON.parse(state), main)

function start({ frame, ...first }: View & { readonly frame: Frame }, main: HTMLElement): void {
  document.documentElement.classList.add("scripted")
  showTimesIn("local")
  const top = document.querySelector<HTMLElement>("#top")
  let view: View = first
  let receivedAt = performance.now()
  let choices: Choices = {}
  const polling = new Polling(first.live, performance.now())

  const age = (): number => performance.now() - receivedAt
  const show = (): void => drawInto(main, draw(view.page, view.now + age(), choices))
  const checkAge = (): void => {
    showAge(view.age + age(), polling.staleAfter(view.staleAfter))
    if (top !== null) drawInto(top, header(frame, view, view.now + age()))
    document.title = tabTitle(frame, view)
  }
  const update = (next: View): void => {
    view = next
    receivedAt = performance.now()
    show()
    checkAge()
  }
  const choose = (chosen: Choices): void => {
    choices = { ...choices, ...chosen }
    show()
  }

  show()
  checkAge()
  setInterval(checkAge, 1_000)
  const refresh = follow(view.live, polling, update)
  document.addEventListener("click", (event) => {
    const button = closest(event.target, "button[data-request]")
    if (button !== undefined) void send(button.dataset.request ?? "", button.dataset.confirm).then(refresh)
  })
  document.addEventListener("submit", (event) => {
    const form = event.target
    if (!(form instanceof HTMLFormElement) || form.dataset.plain !== undefined) return
    event.preventDefault()
    if (form.dataset.whatIf !== undefined) simulate(view, form, choose)
    else void send(form.dataset.request ?? "", form.dataset.confirm, fieldsOf(form)).then(refresh)
  })
  document.addEventListener("input", ({ target }) => {
    if (target instanceof HTMLInputElement && target.dataset.cursor !== undefined)
      choose({ cursor: Number(target.value) })
  })
}

function closest(target: EventTarget | null, selector: string): HTMLElement | undefined {
  return target instanceof Element ? (target.closest<HTMLElement>(selector) ?? undefined) : undefined
}

function fieldsOf(form: HTMLFormElement): Readonly<Record<string, string>> {
  return Object.fromEntries(
    [...new FormData(form)].flatMap(([name, value]) => (typeof value === "string" ? [[name, value]] : [])),
  )
}

/** Shows the age of the values once they are stale. */
function showAge(age: number, staleAfter: number | undefined): void {
  const isStale = staleAfter !== undefined && age > staleAfter
  document.documentElement.classList.toggle("stale", isStale)
  const text = isStale ? `These values are ${Math.round(age / 1_000)} s old. No updates are arriving.` : ""
  const line = document.querySelector("#age")
  if (line !== null && line.textContent !== text) line.textContent = text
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
      const response = await fetch(live.path).catch(() => undefined)
      if (response?.ok === true) update(await response.json())
      else if (response?.status === 401) location.reload()
    }
    setInterval(() => polling.isDue(performance.now()) && void poll(), live.every)
    for (const type of ["pointerdown", "keydown", "visibilitychange"])
      document.addEventListener(type, () => polling.noteUse(performance.now()))
    document.addEventListener("visibilitychange", () => void poll())
    return () => void poll()
  }
  return () => undefined
}

interface WantedRequest {
  readonly method: string
  readonly path: string
  readonly body?: object
}

async function send(
  text: string,
  question: string | undefined,
  fields: Readonly<Record<string, string>> = {},
): Promise<void> {
  const { method, path, body }: WantedRequest = JSON.parse(text)
  if (question !== undefined && !(await isConfirmed(question))) return
  showMessage("\u2026")
  try {
    const response = await fetch(path, {
      method,
      headers: { "content-type": "application/json" },
      ...(method === "DELETE" ? {} : { body: JSON.stringify({ ...body, ...fields }) }),
    })
    const { message, isDone }: Answered = await response.json()
    showMessage(isDone ? `Done. ${message}` : `Not done: ${message}`)
  } catch {
    showMessage("Not confirmed: no response. It may still take effect.")
  }
}

function showMessage(text: string): void {
  const line = document.querySelector("#answer")
  if (line !== null) line.textContent = printable(text)
}

/** Asks for confirmation in a dialog. Resolves with `false` if the dialog is dismissed. */
function isConfirmed(question: string): Promise<boolean> {
  const dialog = document.querySelector<HTMLDialogElement>("#question")
  if (dialog === null) return Promise.resolve(false)
  const text = document.createElement("p")
  text.id = "question-text"
  text.textContent = question
  const form = document.createElement("form")
  form.method = "dialog"
  form.dataset.plain = ""
  form.className = "actions"
  form.append(answerButton("Yes", "yes"), answerButton("No", "no"))
  dialog.replaceChildren(text, form)
  dialog.returnValue = "no"
  dialog.showModal()
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => resolve(dialog.returnValue === "yes"), { once: true })
  })
}

function answerButton(label: string, value: string): HTMLButtonElement {
  const button = document.createElement("button")
  button.textContent = label
  button.value = value
  return button
}

let simulator: Worker | undefined

/** Loads the simulator on demand. A new request cancels the previous run. */
function simulate({ page }: View, form: HTMLFormElement, choose: (chosen: Choices) => void): void {
  if (page.kind !== "what-if") return
  const down = new FormData(form).getAll("down").map(String)
  simulator?.terminate()
  if (down.length === 0) {
    choose({ whatIf: { kind: "failed", reason: "Select at least one component." } })
    return
  }
  choose({ whatIf: { kind: "waiting" } })
  simulator = new Worker(new URL("what-if.js", import.meta.url), { type: "module" })
  simulator.addEventListener("message", ({ data }) => choose({ whatIf: data }))
  simulator.addEventListener("error", ({ message }) =>
    choose({ whatIf: { kind: "failed", reason: `The simulator failed: ${message}` } }),
  )
  simulator.postMessage({ configuration: page.configuration, down })
}
