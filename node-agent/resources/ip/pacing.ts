/**
 * Spaces the probes and announcements on an interface, for switches that limit ARP (SPEC G7.6). The lowest
 * `announce_rate` among the interface's addresses applies to all of them.
 */

/** The most urgent first. Clients wait for a first announcement, and a start waits for its probe. */
const purposes = ["first-announcement", "start", "routine"] as const
export type Purpose = (typeof purposes)[number]

export interface Frame {
  readonly purpose: Purpose
  /** Asked at each turn of the interface, so that a stop does not wait for the queue. */
  readonly isCancelled: () => boolean
  /** Returns `false` if it has sent nothing. The next frame then takes the turn. */
  readonly send: () => boolean
}

/** Frames per second, and the index of the interface, for each user that has a limit. */
const limits = new Map<object, { readonly index: number; readonly rate: number }>()
/** The waiting frames of each interface that is pausing after a frame, and whom to tell when one is done. */
const queues = new Map<number, Map<Frame, () => void>>()

/** Replaces the limit that `user` has set before. Without an interface or a rate, it has none. */
export function limitRate(user: object, index?: number, rate?: number): void {
  if (index === undefined || rate === undefined) limits.delete(user)
  else limits.set(user, { index, rate })
}

export function isPaced(index: number): boolean {
  return pauseOn(index) > 0
}

/** Sends before it returns, unless the interface is pausing. Resolves when the frame is sent or dropped. */
export function sendInTurn(index: number, frame: Frame): Promise<void> {
  return new Promise((done) => {
    const queue = queues.get(index)
    if (queue === undefined) sendNext(index, new Map([[frame, done]]))
    else queue.set(frame, done)
  })
}

function sendNext(index: number, queue: Map<Frame, () => void>): void {
  const pause = pauseOn(index)
  const rank = ({ purpose }: Frame): number => purposes.indexOf(purpose)
  let isPausing = false
  for (const [frame, done] of [...queue].sort(([a], [b]) => rank(a) - rank(b))) {
    if (!frame.isCancelled()) {
      if (isPausing) continue
      isPausing = frame.send() && pause > 0
    }
    queue.delete(frame)
    done()
  }
  if (isPausing) {
    queues.set(index, queue)
    setTimeout(() => sendNext(index, queue), pause)
  } else queues.delete(index)
}

/** In ms. It has one more than the rate needs, because a timer may be that early. */
function pauseOn(index: number): number {
  const rates = [...limits.values()].filter((limit) => limit.index === index).map(({ rate }) => rate)
  return rates.length === 0 ? 0 : Math.ceil(1_000 / Math.min(...rates)) + 1
}
