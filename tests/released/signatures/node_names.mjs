// Prints the commands, exports, members and base classes that a Node package has lost at run time.
//
//     node tests/released/signatures/node_names.mjs RELEASED/sdk/node sdk/node

import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";

function* membersOf(path, value) {
  for (let kind = value; kind?.prototype; kind = Object.getPrototypeOf(kind)) {
    yield `${path} as a subclass of ${kind.name}`;
    for (const name of Object.getOwnPropertyNames(kind.prototype)) {
      if (!name.startsWith("_")) yield `${path}.${name}`;
    }
  }
}

async function namesOf(folder) {
  const { bin = {}, exports } = JSON.parse(readFileSync(resolve(folder, "package.json"), "utf8"));
  const names = Object.keys(bin).map((name) => `the command ${name}`);
  for (const [entry, files] of Object.entries(exports)) {
    // `import` finds only some of the names that `require` finds, so both are listed.
    const imported = await import(pathToFileURL(resolve(folder, files.default)));
    for (const [name, value] of Object.entries(imported.default)) {
      const path = `stepd${entry.slice(1)}.${name}`;
      names.push(path, ...membersOf(path, value));
      if (name in imported) names.push(`${path} as a named import`);
    }
  }
  return new Set(names);
}

const [released, today] = await Promise.all(process.argv.slice(2).map(namesOf));
for (const name of released) {
  if (!today.has(name)) console.log(`${name} is gone`);
}
