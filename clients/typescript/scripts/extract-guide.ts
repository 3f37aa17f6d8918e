// Turns the guide's TypeScript blocks into a backend and a page. A line `value; // => expected` becomes an assertion.

import { readFileSync, writeFileSync } from "node:fs";

const [guide = "", directory = ""] = process.argv.slice(2);
const blocks = readFileSync(guide, "utf8").match(/(?<=^```ts\n).*?(?=^```)/gms) ?? [];
const isPage = (block: string): boolean => block.startsWith("// page.ts");
const backend = blocks
  .filter((block) => !isPage(block))
  .join("")
  .replace(/^(.+); +\/\/ => (.+)$/gm, "assert.deepEqual<unknown>($1, $2);");
writeFileSync(
  `${directory}/guide-backend.ts`,
  `import assert from "node:assert/strict";\n${backend}\nconsole.log(token);\n`,
);
writeFileSync(`${directory}/guide-page.ts`, blocks.filter(isPage).join(""));
