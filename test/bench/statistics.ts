/** Statistics of a series, and their formatting. */

export interface Statistics {
  readonly count: number
  readonly min: number
  readonly median: number
  readonly p95: number
  readonly p99: number
  readonly max: number
}

export function statisticsOf(values: readonly number[]): Statistics {
  const sorted = [...values].sort((a, b) => a - b)
  return {
    count: sorted.length,
    min: quantile(sorted, 0),
    median: quantile(sorted, 0.5),
    p95: quantile(sorted, 0.95),
    p99: quantile(sorted, 0.99),
    max: quantile(sorted, 1),
  }
}

/** The smallest value that is not exceeded by more than `1 - share` of all: no interpolation, so it was really seen. */
function quantile(sorted: readonly number[], share: number): number {
  const index = Math.max(Math.ceil(share * sorted.length) - 1, 0)
  return sorted[index] ?? Number.NaN
}

/** `min / median / p95 / max`, the order in which all figures are given. */
export function formatStatistics({ count, min, median, p95, max }: Statistics, unit = "ms"): string {
  const [a, b, c, d] = [min, median, p95, max].map((value) => value.toFixed(value < 10 ? 2 : 1).padStart(8))
  return `${a} /${b} /${c} /${d} ${unit}  (${count} times)`
}

/** A figure from a random sample, with its 95 % confidence interval. */
export interface Estimate {
  readonly value: number
  readonly low: number
  readonly high: number
}

/** 95 % of a normal distribution lie within this many standard deviations. */
const deviations = 1.96

/** In per cent. Wilson's interval also holds for a sample with few hits, or none. */
export function estimateShare(hits: number, count: number): Estimate {
  const square = deviations ** 2
  const centre = hits + square / 2
  const margin = deviations * Math.sqrt((hits * (count - hits)) / count + square / 4)
  const percent = (bound: number): number => (100 * Math.max(bound, 0)) / (count + square)
  return { value: (100 * hits) / count, low: percent(centre - margin), high: percent(centre + margin) }
}

/** Of durations. The interval is too narrow if the sample has missed a rare and very long one. */
export function estimateMean(values: readonly number[]): Estimate {
  const count = values.length
  const mean = values.reduce((sum, value) => sum + value, 0) / count
  const squares = values.reduce((sum, value) => sum + (value - mean) ** 2, 0)
  const margin = count < 2 ? Infinity : deviations * Math.sqrt(squares / (count - 1) / count)
  return { value: mean, low: Math.max(mean - margin, 0), high: mean + margin }
}

export function formatEstimate({ value, low, high }: Estimate, unit: string): string {
  return `${value.toFixed(2)} ${unit} (${low.toFixed(2)} to ${high.toFixed(2)})`
}
