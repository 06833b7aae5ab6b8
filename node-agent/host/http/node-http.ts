/**
 * Node's HTTP modules without `import`.
 *
 * A bundle loads every imported built-in module at its start, also in the real-time process, which does not
 * use HTTP. Importing names from `node:http` also reads its `WebSocket` export, which loads all of Node's own
 * undici. Together they cost 10 MB per process (measured). The annotations let a bundle drop the modules
 * that it does not use.
 */
export const http = /* @__PURE__ */ process.getBuiltinModule("node:http")
export const https = /* @__PURE__ */ process.getBuiltinModule("node:https")
export const tls = /* @__PURE__ */ process.getBuiltinModule("node:tls")
