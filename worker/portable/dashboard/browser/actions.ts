/** Sends the requests of buttons and forms, after a question if they have one, and closes menus. */
import { basisHeader, basisOf, situationChanged } from "../basis.ts"
import type { ActionResult } from "../view.ts"
import { dismissResults, Result } from "./results.ts"

/** In ms. The same request is not sent again within this time, even if it has been answered. */
const repeatPause = 500
/** In ms. Adding a link, the slowest action, waits for every node. */
const requestTimeout = 180_000

const underWay = new Set<string>()
/** The request whose question is open. */
let asked: { readonly request: string; readonly basis: string | undefined } | undefined

/** Closes an open question that the page would no longer ask in the same way. */
export function closeOutdatedQuestion(): void {
  if (asked === undefined) return
  const { request, basis } = asked
  const holds = [...document.querySelectorAll<HTMLElement>("[data-confirm]")].some(
    ({ dataset }) => dataset.request === request && basisOf(dataset.confirm, dataset.basis) === basis,
  )
  if (!holds) document.querySelector<HTMLDialogElement>("#question")?.close("outdated")
}

/** `changed` is called after each request, to update the page. */
export function handleActions(changed: () => void): void {
  document.addEventListener("click", (event) => {
    const target = event.target instanceof Element ? event.target : undefined
    const button =
      target?.closest<HTMLButtonElement>("button[data-request], [data-request] button, dialog button") ??
      undefined
    // The second click of a double click may hit a button that the first one has brought up.
    if (button !== undefined && event.detail > 1) return event.preventDefault()
    const menu = target?.closest("details.menu")
    closeMenus(button === undefined ? menu : undefined)
    if (button?.dataset.request === undefined) return
    const control = menu?.querySelector("summary") ?? button
    control.focus()
    void perform(button, button, control, {}).then(changed)
  })
  document.addEventListener("submit", (event) => {
    const form = event.target
    if (!(form instanceof HTMLFormElement) || form.dataset.request === undefined) return
    event.preventDefault()
    const button = event.submitter ?? form
    void perform(form, button, button, fieldsOf(form)).then((isDone) => {
      if (isDone) form.reset()
      changed()
    })
  })
  document.addEventListener("keydown", ({ key }) => {
    if (key !== "Escape" || document.querySelector("dialog[open]") !== null) return
    document.activeElement?.closest("details.menu[open]")?.querySelector("summary")?.focus()
    closeMenus()
    dismissResults()
  })
  document.addEventListener("focusin", ({ target }) => {
    if (target instanceof Element && target.matches("a, button, input, summary"))
      closeMenus(target.closest("details.menu"))
  })
}

function closeMenus(except?: Element | null): void {
  for (const menu of document.querySelectorAll<HTMLDetailsElement>("details.menu[open]"))
    if (menu !== except) menu.open = false
}

type Fields = Readonly<Record<string, string>>

function fieldsOf(form: HTMLFormElement): Fields {
  return Object.fromEntries(
    [...new FormData(form)].flatMap(([name, value]) => (typeof value === "string" ? [[name, value]] : [])),
  )
}

/**
 * `source` describes the request, `button` names it, and the result appears beside `control`. All three are
 * read at once, because an update may change or remove them while the question is open.
 */
async function perform(
  source: HTMLElement,
  button: HTMLElement,
  control: HTMLElement,
  fields: Fields,
): Promise<boolean> {
  const { request = "", confirm } = source.dataset
  const key = request + JSON.stringify(fields)
  if (underWay.has(key)) return false
  const result = new Result(control)
  const basis = basisOf(confirm, source.dataset.basis)
  const reply = confirm === undefined ? "yes" : await ask(confirm, button, { request, basis })
  if (reply === "no") return false
  underWay.add(key)
  const pause = new Promise((resolve) => setTimeout(resolve, repeatPause))
  dismissResults()
  result.wait()
  const answer =
    reply === "yes"
      ? await send(JSON.parse(request), fields, basis)
      : { isDone: false, message: situationChanged }
  result.show(answer)
  if (reply === "yes") void pause.then(() => underWay.delete(key))
  else underWay.delete(key)
  return answer.isDone
}

interface WantedRequest {
  readonly method: string
  readonly path: string
  readonly body?: object
}

async function send(
  { method, path, body }: WantedRequest,
  fields: Fields,
  basis: string | undefined,
): Promise<ActionResult> {
  try {
    const response = await fetch(path, {
      method,
      headers: {
        "content-type": "application/json",
        ...(basis === undefined ? {} : { [basisHeader]: basis }),
      },
      redirect: "manual",
      signal: AbortSignal.timeout(requestTimeout),
      ...(method === "DELETE" ? {} : { body: JSON.stringify({ ...body, ...fields }) }),
    })
    if (isSignedOut(response)) {
      location.reload()
      return { isDone: false, message: "Your session has ended. Sign in again." }
    }
    const answer: ActionResult = await response.json()
    if (response.status < 500 && typeof answer.message === "string") return answer
  } catch {
    // The request may have arrived, so this is no refusal.
  }
  const message = "The server did not confirm it, but it may still take effect."
  return { isDone: false, isUncertain: true, message }
}

/** A reload then leads to the sign-in. Cloudflare Access answers with a redirect to its own. */
export function isSignedOut({ status, type }: Response): boolean {
  return status === 401 || type === "opaqueredirect"
}

/** Cancel has the focus, so that Enter confirms nothing. The browser returns the focus afterwards. */
function ask(question: string, button: HTMLElement, about: typeof asked): Promise<"yes" | "no" | "outdated"> {
  const dialog = document.querySelector<HTMLDialogElement>("#question")
  if (dialog === null || dialog.open) return Promise.resolve("no")
  const text = Object.assign(document.createElement("p"), { id: "question-text", textContent: question })
  const form = Object.assign(document.createElement("form"), { method: "dialog", className: "actions" })
  form.append(
    Object.assign(document.createElement("button"), {
      textContent: "Cancel",
      className: "button",
      value: "no",
      autofocus: true,
    }),
    Object.assign(document.createElement("button"), {
      textContent: button.textContent?.replace(/\u2026$/, ""),
      className: button.classList.contains("bad") ? "button primary bad" : "button primary",
      value: "yes",
    }),
  )
  dialog.replaceChildren(text, form)
  dialog.returnValue = "no"
  dialog.showModal()
  asked = about
  return new Promise((resolve) => {
    const closed = (): void => {
      const { returnValue } = dialog
      asked = undefined
      resolve(returnValue === "yes" || returnValue === "outdated" ? returnValue : "no")
    }
    dialog.addEventListener("close", closed, { once: true })
  })
}
