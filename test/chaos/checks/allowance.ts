/**
 * Time in ms that the checks add to every time that the status names. It covers the start of the service, which those
 * times leave out, and a machine that is busy with other tests.
 */
export const allowance = 10_000

export const seconds = (milliseconds: number): string => `${(milliseconds / 1_000).toFixed(1)} s`

/** Time in ms after which the witness notices that a site has stopped reporting: twice its `dead_man_ms`, and a report. */
export const silenceNoticedWithin = 210_000
