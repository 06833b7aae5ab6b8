/** The reader's choice between local time and UTC, which the browser remembers. */
import { tryOr } from "../../../../protocol/result.ts"
import { shownZone, showTimesIn } from "../time.ts"

const key = "quorumbeat-zone"

export function followZone(changed: () => void): void {
  showTimesIn(withStorage((storage) => storage.getItem(key)) === "utc" ? "utc" : "local")
  document.addEventListener("click", ({ target }) => {
    if (!(target instanceof Element) || target.closest("[data-zone]") === null) return
    showTimesIn(shownZone() === "utc" ? "local" : "utc")
    withStorage((storage) => storage.setItem(key, shownZone()))
    changed()
  })
}

/** A browser may forbid storage. The choice then lasts until the next page. */
function withStorage<Value>(use: (storage: Storage) => Value): Value | undefined {
  return tryOr(() => use(localStorage), undefined)
}
