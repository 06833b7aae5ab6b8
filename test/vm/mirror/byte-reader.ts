/** Reads lines and runs of bytes from a socket, for one caller at a time. A read never ends if the socket closes first. */
import type { Socket } from "node:net"

export class ByteReader {
  #chunks: Buffer[] = []
  #size = 0
  #wake: () => void = () => undefined

  constructor(socket: Socket) {
    socket.on("data", (chunk: Buffer) => {
      this.#chunks.push(chunk)
      this.#size += chunk.length
      this.#wake()
    })
    // A power cut resets the connection.
    socket.on("error", () => undefined)
  }

  async bytes(count: number): Promise<Buffer> {
    while (this.#size < count) await this.#more()
    const all = this.#joined()
    this.#size -= count
    this.#chunks = this.#size === 0 ? [] : [all.subarray(count)]
    return all.subarray(0, count)
  }

  /** Without its line break. */
  async line(): Promise<string> {
    while (!this.#joined().includes("\n")) await this.#more()
    return (await this.bytes(this.#joined().indexOf("\n") + 1)).toString().trimEnd()
  }

  #joined(): Buffer {
    const [first] = this.#chunks
    return first !== undefined && this.#chunks.length === 1 ? first : Buffer.concat(this.#chunks)
  }

  #more(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve
    })
  }
}
