/**
 * The phrases that the witness may see in a text that can also quote a program (SPEC W27.2). Their writers
 * and the filter both take them from here, so they can be reworded. The filter withholds any other wording.
 */

type Value = string | number | null | undefined

/** How an action or a check ended. What follows is output. */
export const endings = {
  exited: (status: Value) => `exit status ${status}`,
  timedOut: (time: Value) => `timed out after ${time} ms`,
  unanswered: (time: Value) => `no answer within ${time} ms`,
  noCarrier: (device: string) => `${device} has no carrier`,
  unitIs: (state: string, unit = "the unit") => `${unit} is ${state}`,
  overdue: "time limit exceeded",
  notRunning: "not running",
  keepsFailing: "it fails again after each restart",
  stillStarting: "its start has not finished",
  restarting: "restarting",
  noProgram: "program unavailable",
  noCheckPassed: "no check has passed",
  unitFailed: "the unit has failed",
  unitSkipped: "systemd skipped the unit, or it has exited",
  stillRunning: "it is still running",
  stillOn: "still on",
  mirrorFull: "its mirror is full",
  mirrorNearlyFull: "its mirror is nearly full",
  fewInodes: "its mirror has nearly used up its inodes",
  noInodes: "its mirror has no inodes left",
  mirrorErrors: "the file system in its mirror has errors",
  diskLost: "DRBD has lost its local disk",
  diskHung: "the local disk completes no requests",
  containerIs: (state: string) => `a container is ${state}`,
}

/** After one of these and a colon, a sentence continues in the core's own words. */
export const leads = { noNode: "no node able to run it", notReady: "is not ready" }

/** The core's own words in brackets. */
export const asides = { apart: "anti-affinity", manual: "mode manual" }
