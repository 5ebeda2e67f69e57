// An image service that prints each request. usage: node image_server.mjs PORT

import { createServer } from "node:http";
import { text } from "node:stream/consumers";

const server = createServer(async (request, response) => {
  console.log(await text(request));
  response.end();
}).listen(Number(process.argv[2]), "127.0.0.1",
  () => console.log(`listening on port ${server.address().port}`));
