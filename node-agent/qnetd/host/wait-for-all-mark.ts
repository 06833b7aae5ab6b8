/**
 * An empty file that says: the running corosync-qdevice may have read `wait_for_all` (SPEC QD19). It outlives
 * a restart of this service, as corosync-qdevice does.
 */
import { existsSync, rmSync } from "node:fs"
import { join } from "node:path"
import { replaceFileNow } from "../../host/files/replace.ts"
import type { AgreementPlace } from "./agreement.ts"

export function hasMark(place: AgreementPlace): boolean {
  return existsSync(pathOf(place))
}

/** Throws the error of `node:fs`. */
export function storeMark(place: AgreementPlace, isSet: boolean): void {
  if (isSet) replaceFileNow(pathOf(place), "", { mode: 0o600, survives: "replacement" })
  else rmSync(pathOf(place), { force: true })
}

function pathOf({ stateDirectory, enrolment, node }: AgreementPlace): string {
  return join(stateDirectory, `${enrolment.cluster}-${node}.wait-for-all`)
}
