/** Handles clicks in the diagram of What if. Only this page loads the simulator. */
import type { Trial } from "../diagram/simulated.ts"
import type { Page } from "../pages/index.ts"

/** Returns a function to call with each page. It simulates again if the configuration has changed. */
export function followWhatIf(show: (trial: Trial) => void): (page: Page) => void {
  let configuration: object | undefined
  let down: readonly string[] = []
  let simulator: Worker | undefined
  let isBusy = false

  const report = (result: NonNullable<Trial["result"]>): void => {
    isBusy = "fates" in result && !result.isFinal
    show({ down, result })
  }
  const simulate = (): void => {
    // A run cannot be interrupted in any other way.
    if (isBusy) simulator?.terminate()
    if (isBusy || simulator === undefined) {
      const started = new Worker(new URL("what-if.js", import.meta.url), { type: "module" })
      started.addEventListener("message", ({ data }) => started === simulator && report(data))
      started.addEventListener("error", ({ message }) => {
        if (started !== simulator) return
        started.terminate()
        simulator = undefined
        report({ error: `The simulator failed: ${message ?? "it could not be loaded"}.` })
      })
      simulator = started
    }
    isBusy = true
    show({ down })
    simulator.postMessage({ configuration, down })
  }

  document.addEventListener("click", ({ target }) => {
    const word = target instanceof HTMLElement ? target.dataset.down : undefined
    if (word === undefined) return
    if (word === "") down = []
    else down = down.includes(word) ? down.filter((each) => each !== word) : [...down, word]
    simulate()
  })
  return (page) => {
    if (page.kind !== "what-if" || JSON.stringify(page.configuration) === JSON.stringify(configuration))
      return
    configuration = page.configuration
    down = []
    simulate()
  }
}
