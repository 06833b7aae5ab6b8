/** A time in ms, as the proof sheet prints it. */
export function figure(value: number): string {
  return String(Math.round(value * 10) / 10)
}
