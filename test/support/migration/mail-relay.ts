/** A mail relay on 127.0.0.1 without TLS or login. It prints what it gets. */
import { createServer } from "node:net"
import { createInterface } from "node:readline"

createServer((socket) => {
  let isContent = false
  socket.write("220 relay\r\n")
  createInterface({ input: socket })
    .on("error", () => socket.destroy())
    .on("line", (line) => {
      process.stdout.write(`${line}\n`)
      if (isContent && line !== ".") return
      isContent = line === "DATA"
      socket.write(isContent ? "354 go on\r\n" : "250 ok\r\n")
    })
  socket.on("error", () => socket.destroy())
}).listen(25, "127.0.0.1")
