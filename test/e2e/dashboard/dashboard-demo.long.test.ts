// `npm run demo -- --dashboard` as a visitor uses it: the link, wild clicking, and Ctrl-C.
import { spawn } from "node:child_process"
import { once } from "node:events"
import { mkdtempSync, readdirSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { shownVerdict } from "../../demo/live/visit.ts"
import { commandLine } from "../../support/cluster/child.ts"
import { builtProgram } from "../../support/cluster/workplace.ts"
import { startBrowser } from "../../support/equipment/browser.ts"
import { patiently } from "./viewed-cluster.ts"

it.each([
  { title: "with virtual IPs", options: [], says: "each service a virtual IP" },
  { title: "on loopback", options: ["--loopback"], says: "The nodes use loopback addresses" },
])(
  "$title: recovers from wild clicking, and leaves nothing after Ctrl-C",
  { timeout: 400_000 },
  async ({ options, says }) => {
    const [folder, browserFolder] = [1, 2].map(() => mkdtempSync(join(tmpdir(), "demo-"))) as [string, string]
    const demo = spawn(
      process.execPath,
      [join(import.meta.dirname, "../../demo/main.ts"), "--dashboard", ...options],
      {
        detached: true,
        stdio: ["pipe", "pipe", "inherit"],
        env: { ...process.env, TMPDIR: folder, [builtProgram]: undefined },
      },
    )
    const browser = await startBrowser([], browserFolder)
    onTestFinished(async () => {
      demo.kill()
      await browser.close()
      for (const each of [folder, browserFolder]) rmSync(each, { recursive: true, force: true })
    })
    let output = ""
    demo.stdout.on("data", (text) => {
      output += text
    })
    const links = () => output.match(/http:\S+/g) ?? []
    await expect.poll(() => links().length, { ...patiently, timeout: 180_000 }).toBe(1)
    expect(output).toContain(says)
    demo.stdin.write("\n")
    await expect.poll(() => links().length, patiently).toBe(2)

    const page = await browser.newPage()
    const errors: Error[] = []
    page.on("pageerror", (error) => errors.push(error))
    await page.goto(links()[1] ?? "")
    const buttons = page.locator("#demo button")
    // The same pseudo-random order in each run. A click may be lost while the page changes its view.
    for (let click = 0, state = 1; click < 60; click++) {
      state = (state * 75) % 65_537
      await buttons
        .nth(state % 8)
        .click({ timeout: 5_000 })
        .catch(() => undefined)
    }
    const client = page.getByRole("group", { name: "Answers of web" })
    const origin = new URL(page.url()).origin
    const order = (path: string) => page.request.post(`${origin}/demo/${path}`, { headers: { origin } })
    await order("break?parts=n1,n2,s1,s2,witness")
    await page.getByText("Everything is off.").waitFor()
    await client.getByText(/no answer for/).waitFor()
    await page.getByRole("button", { name: "Repair all" }).click()
    await client.getByText(/[ns]\d answers/).waitFor(patiently)
    await page.getByRole("navigation", { name: "Whose view" }).getByRole("link", { name: "n1" }).click()
    await expect.poll(() => shownVerdict(page), patiently).toEqual({ verdict: "healthy", word: "Healthy" })
    expect(errors).toEqual([])

    const processes = () =>
      readdirSync("/proc").filter((pid) => commandLine(Number(pid)).join().includes(folder))
    expect(processes()).not.toEqual([])
    process.kill(-(demo.pid ?? Number.NaN), "SIGINT")
    expect(await once(demo, "exit")).toEqual([0, null])
    await expect.poll(processes, patiently).toEqual([])
    expect(readdirSync(folder)).toEqual([])
    expect(readdirSync("/dev/shm").filter((name) => name.startsWith("quorumbeat"))).toEqual([])
    await page.getByText("The demo has ended").waitFor()
  },
)
