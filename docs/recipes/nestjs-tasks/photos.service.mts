// This service knows nothing of stepd. In NestJS, it has the decorator @Injectable().

export class InvalidPhoto extends Error {}

export class PhotosService {
  private isClosed = false;

  constructor(private readonly api: string) {}

  async process(photo: string, action: string, key: string, signal: AbortSignal): Promise<void> {
    const response = await fetch(this.api, { method: "POST", signal,
      headers: { "Idempotency-Key": key }, body: JSON.stringify({ photo, action }) });
    const text = `${action} of ${photo}: ${response.status} ${await response.text()}`;
    if ([400, 403, 422].includes(response.status)) throw new InvalidPhoto(text);
    if (!response.ok) throw new Error(text);
    if (this.isClosed) throw new Error("the service was closed during a request");
  }

  onModuleDestroy(): void {
    this.isClosed = true;
    console.log("the application is closed");
  }
}
