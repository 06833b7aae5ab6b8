// The dashboard of an agent in a real browser: a user watches a failover, operates the cluster with the keyboard, and removes
// a link.

import { gzipSync } from "node:zlib"
import type { Browser, BrowserContextOptions, Locator, Page, Response } from "playwright-core"
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest"
import { nodePages, shownVerdict, witnessPages } from "../demo/live/visit.ts"
import { waitFor } from "../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../support/cluster/workplace.ts"
import { layoutFaults, startBrowser } from "../support/equipment/browser.ts"
import { addresses, type MachineName, PageMachines } from "../support/pages/machines.ts"

const nodes = ["a1", "a2", "a3"] as const
/** The dashboard runs on this one. */
const [here] = nodes
const timeout = 30_000

let workplace: Workplace
let machines: PageMachines
let browser: Browser
let page: Page
/** The operator's, for the witness. */
let credential: string
/** Uncaught errors, and violations of the content security policy. */
const complaints: string[] = []

beforeAll(async () => {
  workplace = await createWorkplace("dashboard")
  machines = new PageMachines(workplace, ["own", ...nodes])
  await machines.start("witness.example")
  for (const name of ["own", ...nodes] as const) await machines.must(name, "apt install")
  await machines.must("own", "quorumbeat keygen --witness ~/witness.key")
  await machines.must("own", "quorumbeat keygen --credential ~/operator.credential")
  credential = (await machines.must("own", "cat ~/operator.credential")).trim()
  await machines.must(here, `umask 077; echo '${credential}' >~/operator.credential`)
  await machines.startWitness()
  const answers = ["", "pumps", "berlin", "10.0.0.50/24", "https://witness.example", "operator.credential"]
  const token = await machines.tokenFrom(here, "quorumbeat init", answers)
  await machines.must("a2", `quorumbeat join ${token}`)
  await startAgents("a1", "a2")
  const next = await machines.tokenFrom(here, "quorumbeat invite", [])
  await machines.must("a3", `quorumbeat join ${next}`)
  await startAgents("a3")
  await machines.must(here, "quorumbeat dashboard >dashboard.log 2>&1 &")
  browser = await startBrowser(machines.onNetworkOf(here), workplace.directory)
  page = await openPage({ timezoneId: "Asia/Tokyo" })
  await page.goto(await link())
}, 240_000)

afterAll(async () => {
  await browser?.close()
  await machines.end()
  removeWorkplace(workplace)
})

afterEach(() => expect(complaints.splice(0)).toEqual([]))

async function openPage(options: BrowserContextOptions): Promise<Page> {
  const opened = await (await browser.newContext(options)).newPage()
  opened.setDefaultTimeout(timeout)
  opened.on("pageerror", ({ message }) => complaints.push(message))
  opened.on("console", (line) => /Content.Security.Policy/i.test(line.text()) && complaints.push(line.text()))
  return opened
}

/** The result of an action is in the window, and near the control that started it. */
async function expectResultAt(
  shown: Page,
  control: Awaited<ReturnType<Locator["boundingBox"]>>,
  text: RegExp,
): Promise<void> {
  const result = shown.locator(".answer").filter({ hasText: text })
  const [box, window] = [await result.boundingBox(), shown.viewportSize()]
  if (box === null || control === null || window === null) throw new Error("the result is not visible")
  expect(
    Math.min(box.x, box.y, window.width - box.x - box.width, window.height - box.y - box.height),
  ).toBeGreaterThanOrEqual(0)
  expect(Math.max(box.y - control.y - control.height, control.y - box.y - box.height)).toBeLessThan(40)
  expect(Math.max(box.x - control.x - control.width, control.x - box.x - box.width)).toBeLessThan(40)
}

const hasFocus = (control: Locator): Promise<boolean> =>
  control.evaluate((element) => element === element.ownerDocument.activeElement)

async function startAgents(...names: readonly MachineName[]): Promise<void> {
  for (const name of names) await machines.must(name, "quorumbeat agent >agent.log 2>&1 &")
  const ask = "curl -s --unix-socket /run/quorumbeat/agent.sock http://agent/v1/status"
  for (const name of names)
    await waitFor({ what: `${name} has quorum`, limit: 2 * timeout, interval: 200 }, async () => {
      const { status, output } = await machines.on(name, ask)
      return (status === 0 && JSON.parse(output).status?.rights.voice.held) || undefined
    })
}

const link = (): Promise<string> =>
  waitFor({ what: "the dashboard prints its link", limit: timeout, interval: 200 }, async () => {
    return /^http:\S+$/m.exec((await machines.on(here, "cat dashboard.log")).output)?.[0]
  })

const credentialFile = "--credential-file ~/operator.credential"

const nodeDown = (): Promise<{ readonly id: string; readonly title: string }> =>
  waitFor({ what: "the witness has the incident", limit: timeout, interval: 1_000 }, async () => {
    const { incidents } = JSON.parse(
      await machines.must(here, `quorumbeat alerts list --all --json ${credentialFile}`),
    )
    return incidents.find(({ kind }: { kind: string }) => kind === "node-down")
  })

const verdict = () => page.getByRole("region", { name: "Verdict" })
const service = () => page.locator('[data-service="address"]')
const owner = async (): Promise<string> =>
  /^a\d/.exec((await service().locator('[data-name="Runs on"]').allTextContents()).join())?.[0] ?? ""

describe("the dashboard of an agent", () => {
  it("opens with a link that works once", async () => {
    await verdict().getByText("Healthy.").waitFor()
    expect(await page.title()).toBe("Healthy \u2013 Overview \u2013 pumps \u2013 Quorumbeat")
    const stranger = await browser.newContext()
    const other = await stranger.newPage()
    const answer = await other.goto(await link())
    expect(answer?.status()).toBe(403)
    expect((await other.goto("http://127.0.0.1:9406/"))?.status()).toBe(401)
    await stranger.close()
  })

  it.each(nodePages)("axe finds no fault, in light and dark, wide and at 320 px: /%s", async (path) => {
    await page.goto(`http://127.0.0.1:9406/${path}`)
    expect(await layoutFaults(page)).toEqual([])
  })

  it("loads only its own files, with less than 100 kB of compressed script", async () => {
    const loaded: Response[] = []
    const other = await page.context().newPage()
    other.on("response", (response) => loaded.push(response))
    const answer = await other.goto("http://127.0.0.1:9406/")
    expect(answer?.headers()["content-security-policy"]).toMatch(
      /^default-src 'none'; script-src 'self'; style-src 'self';/,
    )
    expect([...new Set(loaded.map((each) => new URL(each.url()).origin))]).toEqual(["http://127.0.0.1:9406"])
    const scripts = loaded.filter((each) => each.request().resourceType() === "script")
    expect(scripts).not.toEqual([])
    const script = Buffer.concat(await Promise.all(scripts.map((each) => each.body())))
    expect(gzipSync(script).length).toBeLessThan(100_000)
    await other.close()
  })

  it("shows local times, and UTC on request, also on the next page", async () => {
    const hoursAhead = async (): Promise<number> => {
      const [written = "", at = ""] = await page
        .locator(".clock time")
        .evaluate((time) => [time.textContent, time.getAttribute("datetime")] as string[])
      return (Number(written.slice(0, 2)) - new Date(at).getUTCHours() + 24) % 24
    }
    await page.goto("http://127.0.0.1:9406/")
    expect(await hoursAhead()).toBe(9)
    await page.getByRole("button", { name: "Show times in UTC" }).click()
    expect(await hoursAhead()).toBe(0)
    await page.goto("http://127.0.0.1:9406/changes")
    expect(await hoursAhead()).toBe(0)
    await page.getByRole("button", { name: "Show local times" }).click()
    expect(await hoursAhead()).toBe(9)
  })

  it("can be read without JavaScript", async () => {
    const context = await browser.newContext({
      javaScriptEnabled: false,
      storageState: await page.context().storageState(),
    })
    const plain = await context.newPage()
    await plain.goto("http://127.0.0.1:9406/")
    expect(await plain.getByRole("region", { name: "Verdict" }).textContent()).toContain("Healthy")
    expect(await plain.getByRole("button").allTextContents()).toEqual(["Sign out"])
    await context.close()
  })

  it("adds and removes a link after a question", async () => {
    for (const [index, name] of nodes.entries())
      await machines.must(name, `ip address add 10.1.0.${index + 1}/24 dev eth0`)
    await page.goto("http://127.0.0.1:9406/heartbeats")
    for (const [index, name] of nodes.entries())
      await page.getByLabel(`Address of ${name}`).fill(`10.1.0.${index + 1}`)
    await page.getByRole("button", { name: "Add link" }).click()
    await page.getByRole("rowheader", { name: "Link 2", exact: true }).waitFor()
    await page.getByRole("button", { name: "Remove: link 2" }).click()
    await page.getByRole("dialog").getByRole("button", { name: "Remove" }).click()
    await page.getByRole("rowheader", { name: "Link 2", exact: true }).waitFor({ state: "detached" })
    expect(await machines.must(here, "cat /etc/quorumbeat/cluster.toml")).not.toContain("10.1.0.1")
  })

  it("moves a service with the keyboard alone, and shows who did it", async () => {
    await page.goto("http://127.0.0.1:9406/")
    const before = await owner()
    const button = service().getByRole("button", { name: /^Move to a\d: address$/ })
    const [target = ""] = /a\d/.exec((await button.textContent()) ?? "") ?? []
    for (let presses = 0; presses < 60 && !(await hasFocus(button)); presses++)
      await page.keyboard.press("Tab")
    const dialog = page.getByRole("dialog")
    await page.keyboard.press("Enter")
    await dialog.getByText(`Move address to ${target}?`).waitFor()
    expect(await hasFocus(dialog.getByRole("button", { name: "Cancel" }))).toBe(true)
    await page.keyboard.press("Enter")
    await dialog.waitFor({ state: "hidden" })
    expect(await machines.must(here, "quorumbeat history")).not.toMatch(/service.move/)
    const place = await service().locator(".actions").boundingBox()
    for (const key of ["Enter", "Tab", "Enter"]) await page.keyboard.press(key)
    await expectResultAt(page, place, /address runs on a\d/)
    await expect.poll(owner, { timeout }).toBe(target)
    expect(target).not.toBe(before)
    await page.getByRole("link", { name: "Changes" }).click()
    await page.getByRole("row", { name: new RegExp(`address to ${target}.* root`) }).waitFor()
  })

  it("shows a failover while it happens, without being loaded again", async () => {
    await page.goto("http://127.0.0.1:9406/")
    await page.evaluate("document.body.dataset.same = 'yes'")
    if ((await owner()) === here) await machines.must(here, "quorumbeat service move address a2")
    await waitFor({ what: "the service runs elsewhere", limit: timeout, interval: 200 }, async () => {
      return ["a2", "a3"].includes(await owner()) || undefined
    })
    const lost = await owner()
    await machines.cutPower(lost as MachineName)
    await page.locator('[data-verdict="degraded"]').waitFor()
    const successor = await waitFor(
      { what: "another node runs the service", limit: timeout, interval: 100 },
      async () => {
        const now = await owner()
        return now !== "" && now !== lost ? now : undefined
      },
    )
    expect(await page.evaluate("document.body.dataset.same")).toBe("yes")
    await page.getByRole("link", { name: "Timeline" }).click()
    await page.getByRole("heading", { name: `${lost} lost, ${successor} took over` }).waitFor()
    expect(await page.locator('[aria-current="false"]').count()).toBe(0)
    const account = await machines.must(here, "quorumbeat explain address")
    expect(account).toContain(`address moved from ${lost} to`)
    expect(account).toMatch(new RegExp(`\\+0 ms {2}${lost} was last heard from$`, "m"))
    expect(account).toMatch(/^Most of the time \(\S+ m?s\) was spent \w+ing /m)
  })

  it("comes with a report about the incident", async () => {
    const { id } = await nodeDown()
    const report = await machines.must(here, `quorumbeat report ${id} ${credentialFile}`)
    expect(report).toMatch(/^# node a\d is down$/m)
    expect(report).toMatch(/^- .* UTC: service address runs on a\d /m)
  })

  it("says what stays active if more fails", async () => {
    await page.getByRole("link", { name: "What if" }).click()
    await page.getByRole("button", { name: "Fail node a1" }).click()
    await page
      .getByRole("table", { name: "Result" })
      .getByText(/a1 -> a\d|a\d stays/)
      .waitFor({ timeout: 100_000 })
  })

  it("turns grey when the agent no longer answers", async () => {
    await page.goto("http://127.0.0.1:9406/")
    await machines.must(here, "pkill -STOP -f ' [r]ealtime'")
    await page.getByText(/These values are \d+ s old/).waitFor()
    expect(await page.evaluate("document.documentElement.className")).toContain("stale")
  })

  it("no longer accepts the cookie after a sign-out", () => expectSignOut(page, "http://127.0.0.1:9406/"))
})

describe("the dashboard of the witness", () => {
  const witness = `https://${addresses.own}`
  let view: Page

  beforeAll(async () => {
    await page.close()
    // The browser does not know the name in the certificate.
    view = await openPage({ viewport: { width: 360, height: 740 }, ignoreHTTPSErrors: true })
  })

  const signIn = async (secret: string): Promise<void> => {
    await view.getByLabel("Your name").fill("Ada")
    await view.getByLabel("Cluster").fill("pumps")
    await view.getByLabel("Credential").fill(secret)
    await view.getByRole("button", { name: "Sign in" }).click()
  }

  /** Clicks a link in a page of another site, as in a chat. The browser gets that page from the test. */
  const followFromChat = async (href: string): Promise<void> => {
    await view.route("https://chat.example/", (route) =>
      route.fulfill({ contentType: "text/html", body: `<a href="${href}">Alert</a>` }),
    )
    await view.goto("https://chat.example/")
    await view.getByRole("link", { name: "Alert" }).click()
  }

  it("leads from a link in a notification to its incident, through the sign-in and then without it", async () => {
    const { id, title } = await nodeDown()
    const href = `${witness}/dashboard/pumps/incidents?id=${id}`
    await followFromChat(href)
    await signIn("wrong")
    await view.getByText("This credential is not valid for the cluster.").waitFor()
    expect(await layoutFaults(view)).toEqual([])
    await signIn(credential)
    await view.getByRole("heading", { level: 1, name: title }).waitFor()
    await followFromChat(href)
    await view.getByRole("heading", { level: 1, name: title }).waitFor()
    expect(await layoutFaults(view)).toEqual([])
  })

  it("shows the verdict of the nodes, and cannot operate them", async () => {
    // One node has no power and another one is frozen. The third reports that once it has noticed.
    const reloaded = () => view.goto(`${witness}/dashboard/pumps/`).then(() => shownVerdict(view))
    await expect
      .poll(reloaded, { timeout: 2 * timeout, interval: 500 })
      .toEqual({ verdict: "no-rights", word: "No quorum" })
    expect(await view.getByRole("main").textContent()).toMatch(/node a1 is down.*reported by a[23]/i)
    expect(await view.getByRole("main").getByRole("button").count()).toBe(0)
  })

  it("is unknown after the first poll that fails, and recovers with the next", async () => {
    const poll = () => view.evaluate("document.dispatchEvent(new Event('visibilitychange'))")
    await view.route("**/data?*", (route) => route.abort())
    await poll()
    await view.locator("h1", { hasText: "Unknown. The witness does not answer." }).waitFor()
    await view.unroute("**/data?*")
    await poll()
    await view.locator("h1", { hasText: /^No quorum/ }).waitFor()
  })

  it("acknowledges an incident at the width of a phone, and says who did it", async () => {
    await view.getByRole("link", { name: "Incidents" }).click()
    await view
      .getByRole("button", { name: /Acknowledge: node a\d is down/ })
      .first()
      .click()
    await view.getByText("Acknowledged by Ada").first().waitFor()
    await view.getByRole("link", { name: "Changes" }).click()
    await view.getByRole("row", { name: /Acknowledge.* Ada/ }).waitFor()
  })

  it("refuses a wrong silence where the user clicked, and shows the text of a right one as text", async () => {
    await view.getByRole("link", { name: "Silences" }).click()
    const add = view.getByRole("button", { name: "Add silence" })
    await view.getByLabel("Matchers").fill('site="berlin"')
    await view.getByLabel("Duration").fill("soon")
    await view.getByLabel("Reason").fill("<b>new</b> disks")
    await add.click()
    await expectResultAt(view, await add.boundingBox(), /Not done/)
    await view.getByLabel("Duration").fill("2h")
    await add.click()
    await view.getByText("<b>new</b> disks").waitFor()
  })

  it.each(witnessPages)("axe finds no fault, in light and dark, wide and at 320 px: /%s", async (path) => {
    await view.goto(`${witness}/dashboard/pumps/${path}`)
    expect(await layoutFaults(view)).toEqual([])
  })

  it("no longer accepts the cookie after a sign-out", () =>
    expectSignOut(view, `${witness}/dashboard/pumps/`))
})

async function expectSignOut(shown: Page, overview: string): Promise<void> {
  expect((await shown.goto(overview))?.status()).toBe(200)
  const cookies = await shown.context().cookies()
  await shown.getByRole("button", { name: "Sign out" }).click()
  await shown.getByRole("heading", { level: 1, name: /sign/i }).waitFor()
  await shown.context().addCookies(cookies)
  expect((await shown.goto(overview))?.status()).toBe(401)
}
