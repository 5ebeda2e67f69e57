// A web server that hosts the nestjs-tasks recipe's worker. usage: node web_server.mjs PORT
// It keeps the default of `exits`, so a call that lost its lease would end the process.

import { createServer } from "node:http";
import { worker } from "./tasks.mjs";

const server = createServer((_, response) => response.end("open"));
server.listen(Number(process.argv[2]), "127.0.0.1");
worker.start();

process.once("SIGTERM", async () => {
  server.close();
  await worker.stop();
});
