/** Headless Chromium, on the network of a test's machine, driven by Playwright. */
import { readFileSync, writeFileSync } from "node:fs"
import { createRequire } from "node:module"
import { join } from "node:path"
import { type Browser, chromium, type Page } from "playwright-core"

/** A quiet browser: it makes no background requests. */
const quiet = [
  ...["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking"],
  ...["--disable-component-update", "--disable-sync"],
]

/** `through` is the command prefix for programs on that network. `directory` gets a file. */
export async function startBrowser(through: readonly string[], directory: string): Promise<Browser> {
  const executablePath = join(directory, "browser.sh")
  writeFileSync(executablePath, `#!/bin/sh\nexec ${through.join(" ")} chromium-headless-shell "$@"\n`, {
    mode: 0o755,
  })
  return chromium.launch({ executablePath, args: quiet })
}

interface Violation {
  readonly id: string
  readonly help: string
  readonly nodes: readonly { readonly html: string }[]
}

/** The accessibility violations that axe finds on a page, one line for each kind of violation. */
export async function accessibilityFaults(page: Page): Promise<readonly string[]> {
  const source = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8")
  // The page's own security policy admits no other script, but the debugger may run one.
  await page.evaluate(source)
  const violations = await page.evaluate<readonly Violation[]>(
    'axe.run({ resultTypes: ["violations"] }).then((result) => result.violations)',
  )
  return violations.map(({ id, help, nodes }) => `${id}: ${help}: ${nodes[0]?.html}`)
}

const looks = [
  { colorScheme: "light", width: 1280 },
  { colorScheme: "dark", width: 320 },
  { colorScheme: "dark", width: 1280 },
  { colorScheme: "light", width: 320 },
] as const

/**
 * Accessibility violations and horizontal scrolling, in both colour schemes and at both widths: by default in
 * two of their combinations.
 */
export async function layoutFaults(page: Page, which: "two" | "all" = "two"): Promise<readonly string[]> {
  const faults: string[] = []
  const before = page.viewportSize()
  for (const { colorScheme, width } of which === "all" ? looks : looks.slice(0, 2)) {
    await page.emulateMedia({ colorScheme })
    await page.setViewportSize({ width, height: 800 })
    const needed = await page.evaluate<number>("document.documentElement.scrollWidth")
    const found = [...(await accessibilityFaults(page)), ...(needed > width ? [`${needed} px wide`] : [])]
    faults.push(...found.map((fault) => `${colorScheme}, ${width} px: ${fault}`))
  }
  if (before !== null) await page.setViewportSize(before)
  return faults
}
