/**
 * The text format of Prometheus (version 0.0.4), as returned by `GET /metrics`. Pure.
 */

export interface Sample {
  readonly labels?: Readonly<Record<string, string | number>>
  readonly value: number
  /** For histograms: `_bucket`, `_sum` or `_count`. */
  readonly suffix?: string
}

export interface Metric {
  readonly name: string
  readonly type: "gauge" | "counter" | "histogram"
  readonly help: string
  readonly samples: readonly Sample[]
}

export const expositionType = "text/plain; version=0.0.4; charset=utf-8"

/** Metrics without samples are left out. */
export function exposition(metrics: readonly Metric[]): string {
  const lines = metrics.flatMap(({ name, type, help, samples }) =>
    samples.length === 0
      ? []
      : [
          `# HELP ${name} ${help.replaceAll("\\", "\\\\").replaceAll("\n", "\\n")}`,
          `# TYPE ${name} ${type}`,
          ...samples.map(
            ({ labels = {}, value, suffix = "" }) => `${name}${suffix}${labelled(labels)} ${figure(value)}`,
          ),
        ],
  )
  return `${lines.join("\n")}\n`
}

function labelled(labels: NonNullable<Sample["labels"]>): string {
  const pairs = Object.entries(labels).map(([name, value]) => `${name}="${escaped(String(value))}"`)
  return pairs.length === 0 ? "" : `{${pairs.join(",")}}`
}

function escaped(text: string): string {
  return text.replaceAll("\\", "\\\\").replaceAll('"', '\\"').replaceAll("\n", "\\n")
}

function figure(value: number): string {
  if (Number.isNaN(value)) return "NaN"
  if (!Number.isFinite(value)) return value > 0 ? "+Inf" : "-Inf"
  return String(value)
}
