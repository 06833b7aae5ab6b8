/**
 * For processes that tests kill: import this file. Node saves its compile cache only when a process exits normally, so each
 * start would strip types and compile again, which takes three times as long.
 */
import { flushCompileCache } from "node:module"

setImmediate(flushCompileCache)
