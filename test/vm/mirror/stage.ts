/** Gives each case the pair that it begins with. Boots and `service add` take long in emulation, so cases share them. */
import type { Case, Setting } from "./cases.ts"
import type { Lab, LabSnapshot } from "./lab.ts"
import { addLedgerService } from "./ledger.ts"
import type { MirroredService } from "./service.ts"

export class Stage {
  readonly #lab: Lab
  readonly #formed: LabSnapshot
  #added: { readonly service: MirroredService; readonly snapshot: LabSnapshot } | undefined

  /** If the guests are on, they must be as in `formed`. */
  constructor(lab: Lab, formed: LabSnapshot) {
    this.#lab = lab
    this.#formed = formed
  }

  /** After a failure, the caller turns the guests off. */
  async play(mirrorCase: Case, setting: Setting): Promise<void> {
    if (mirrorCase.kind === "pair") await mirrorCase.run(await this.#pair(), setting)
    else await mirrorCase.run(await this.#service(), setting)
    if (mirrorCase.kind !== "keeps") await this.#lab.off()
  }

  async #pair(): Promise<Lab> {
    const lab = this.#lab
    if (!lab.a1.isOn || this.#added !== undefined) await lab.restore(this.#formed)
    await lab.healthy()
    return lab
  }

  async #service(): Promise<MirroredService> {
    const lab = this.#lab
    this.#added ??= { service: await addLedgerService(await this.#pair()), snapshot: await lab.save() }
    if (!lab.a1.isOn) await lab.restore(this.#added.snapshot)
    return this.#added.service
  }
}
