// Turns the guides' TypeScript blocks into modules. A line `value; // => expected` becomes an assertion.

import { readFileSync, writeFileSync } from "node:fs";

const [guides = "", directory = ""] = process.argv.slice(2);
const isPage = (block: string): boolean => block.startsWith("// page.ts");
/** A declaration of `ReplyTypes` would narrow the types of all tests, so it goes into another project. */
const narrows = (block: string): boolean => block.includes("interface ReplyTypes");

function blocks(guide: string): string[] {
  return readFileSync(`${guides}/${guide}.md`, "utf8").match(/(?<=^```ts\n).*?(?=^```)/gms) ?? [];
}

function backend(guide: string): string {
  const code = blocks(guide)
    .filter((block) => !isPage(block) && !narrows(block))
    .join("")
    .replace(/^(.+); +\/\/ => (.+)$/gm, "assert.deepEqual<unknown>($1, $2);");
  return `import assert from "node:assert/strict";\n${code}`;
}

writeFileSync(`${directory}/guide-backend.ts`, `${backend("typescript")}\nconsole.log(token);\n`);
writeFileSync(`${directory}/guide-page.ts`, blocks("typescript").filter(isPage).join(""));
writeFileSync(`${directory}/narrowed/guide.ts`, blocks("typescript").filter(narrows).join(""));
writeFileSync(`${directory}/guide-transactions.ts`, backend("transactions"));
writeFileSync(`${directory}/guide-prizes.ts`, backend("../types/prizes"));
