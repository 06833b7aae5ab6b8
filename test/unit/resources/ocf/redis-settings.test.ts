/** The syntax of redis.conf. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, test } from "vitest"
import { readRedisSettings } from "../../../../node-agent/resources/ocf/redis-settings.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

test.each([
  ["requirepass se#same\\n \r\n# requirepass other", "se#same\\n"],
  [String.raw` RequirePass "a \"b\" \\ \xff\n\q"`, 'a "b" \\ \xff\nq'],
  [String.raw`requirepass 'it\'s \n'`, "it's \\n"],
  ['requirepass a"b c"', "ab c"],
  ["requirepass à", "\xc3\xa0"],
  ['requirepass one\nrequirepass ""', ""],
  ["requirepass one\ninclude secret.conf", "included"],
  ['include "sec*.conf"\ninclude missing.conf', "included"],
  ["include secret.conf\ninclude redis.conf\nrequirepass last", "last"],
])("the password of %j", (text, password) => {
  const folder = temporaryDirectory()
  writeFileSync(join(folder, "secret.conf"), "requirepass included\n")
  writeFileSync(join(folder, "redis.conf"), text)
  expect(readRedisSettings(join(folder, "redis.conf"), folder).get("requirepass")).toBe(password)
})
