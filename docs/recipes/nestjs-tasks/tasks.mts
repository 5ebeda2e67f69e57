// The web process imports these tasks to start them. Only a worker runs the lifespan.

import { Refused, Worker } from "stepd/worker";
import { InvalidPhoto, PhotosService } from "./photos.service.mjs";

export const worker = new Worker({ timeoutMs: 60000 });

let photos: PhotosService;
worker.lifespan(() => {
  // In NestJS, make this function async, and write:
  //   const app = await NestFactory.createApplicationContext(AppModule);
  //   photos = app.get(PhotosService);
  //   return () => app.close();
  photos = new PhotosService("http://127.0.0.1:8102/photos");
  return () => photos.onModuleDestroy();
});

// This hook does the job of an exception filter.
worker.around((_, next) => next().catch((error) => {
  throw error instanceof InvalidPhoto ? new Refused("invalid_photo", error.message) : error;
}));

export const thumbnail = worker.define("photos.thumbnail", {
  limit: { concurrency: 4 },
  expectedErrors: ["invalid_photo"],
  execute: ({ photo }: { photo: string }, call) =>
    photos.process(photo, "thumbnail", call.idempotencyKey, call.signal),
});

export const scan = worker.define("photos.scan", async ({ photo }: { photo: string }, call) => {
  await photos.process(photo, "scan", call.idempotencyKey, call.signal);
  call.submit(thumbnail.job({ photo }));
});
