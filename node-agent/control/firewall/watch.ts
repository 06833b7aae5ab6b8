/** Searches the saved firewall periodically, and reports changes to the core (SPEC GN). */
import type { ControlEvent } from "../messages.ts"
import { SavedFirewall } from "./saved-firewall.ts"

/** In ms. */
const interval = 20_000

/** A healthy node reports its conditions a minute after its start (SPEC A15). */
const quietSearches = 3

/** Runs for as long as the process does, without keeping it alive. */
export function watchFirewall(
  emit: (event: ControlEvent) => void,
  firewall: Pick<SavedFirewall, "search"> = new SavedFirewall("/"),
): void {
  let reported: string | undefined
  /** Doubts that existed beside the fault, and so concern other files. */
  let oldDoubts: readonly string[] = []
  const search = async (count: number): Promise<void> => {
    const { found, doubts } = await firewall.search()
    const [saved] = found
    const result = JSON.stringify(saved ?? null)
    // A file that has become unreadable does not clear the fault.
    const mayClear =
      doubts.every((doubt) => oldDoubts.includes(doubt)) && (reported !== undefined || count >= quietSearches)
    if (saved !== undefined) oldDoubts = doubts
    if (result !== reported && (saved !== undefined || mayClear)) {
      reported = result
      emit({ kind: "firewall-checked", saved })
    }
    setTimeout(() => void search(count + 1), interval).unref()
  }
  void search(0)
}
