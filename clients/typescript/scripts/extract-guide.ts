// Turns the guides' TypeScript blocks into modules. A line `value; // => expected` becomes an assertion.

import { readFileSync, writeFileSync } from "node:fs";

const [guides = "", directory = ""] = process.argv.slice(2);
const isPage = (block: string): boolean => block.startsWith("// page.ts");

function blocks(guide: string): string[] {
  return readFileSync(`${guides}/${guide}.md`, "utf8").match(/(?<=^```ts\n).*?(?=^```)/gms) ?? [];
}

function backend(guide: string): string {
  const code = blocks(guide)
    .filter((block) => !isPage(block))
    .join("")
    .replace(/^(.+); +\/\/ => (.+)$/gm, "assert.deepEqual<unknown>($1, $2);");
  return `import assert from "node:assert/strict";\n${code}`;
}

writeFileSync(`${directory}/guide-backend.ts`, `${backend("typescript")}\nconsole.log(token);\n`);
writeFileSync(`${directory}/guide-page.ts`, blocks("typescript").filter(isPage).join(""));
writeFileSync(`${directory}/guide-transactions.ts`, backend("transactions"));
writeFileSync(`${directory}/guide-prizes.ts`, backend("../types/prizes"));
