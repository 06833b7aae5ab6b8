/** Clients that neither finish their request nor read the response hold nothing for long. */
import { afterEach, describe, expect, it, vi } from "vitest"
import { json } from "../../worker/http/answers.ts"
import { send } from "./witness-client.ts"

afterEach(() => {
  vi.useRealTimers()
})

describe("a client that is very slow", () => {
  it("to send its body gets an answer instead", { timeout: 60_000 }, async () => {
    const letter = new TextEncoder().encode(" ")
    const body = new ReadableStream({
      async pull(controller) {
        await scheduler.wait(500)
        controller.enqueue(letter)
      },
    })
    const headers = { "content-type": "application/json" }
    const response = await send("/v1/clusters/any/summaries", { method: "POST", headers, body })
    expect(response.status).toBe(408)
  })

  it("to read its answer does not get the rest", async () => {
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] })
    const reader = json("x".repeat(200_000)).body?.getReader()
    expect((await reader?.read())?.value).toHaveLength(32_768)
    await vi.advanceTimersByTimeAsync(15_000)
    await expect(reader?.read()).rejects.toThrow("too slow")
  })
})

it("a long answer arrives whole, also where a part would end inside a character", async () => {
  const text = `x${"🔴".repeat(50_000)}`
  expect(await json(text).text()).toBe(text)
})
