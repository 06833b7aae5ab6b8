/**
 * Node's HTTP modules without `import`.
 *
 * A bundle loads every imported built-in module at its start, also in the real-time process, which does not
 * use HTTP. Importing names from `node:http` also reads its `WebSocket` export, which loads all of Node's own
 * undici. Together they cost 10 MB per process (measured).
 */
export const http = process.getBuiltinModule("node:http")
export const https = process.getBuiltinModule("node:https")
export const tls = process.getBuiltinModule("node:tls")
