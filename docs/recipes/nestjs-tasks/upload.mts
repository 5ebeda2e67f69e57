import { Client } from "stepd";
import { scan } from "./tasks.mjs";

const client = new Client();

// A controller does this.
const jobs = await client.submitMany(["a.jpg", "b.jpg"].map((photo) => scan.job({ photo })));
console.log(`submitted ${jobs.length} jobs`);

// A deploy script does this.
await client.schedule("webcam", "0 12 * * *", scan.job({ photo: "webcam.jpg" }));
