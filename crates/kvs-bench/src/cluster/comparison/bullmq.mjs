// Adds JOBS jobs one by one while a worker runs them, and prints the seconds until all are done.
import { Queue, Worker } from "bullmq";
import { Redis } from "ioredis";

const CONCURRENCY = 50;
const connection = new Redis(process.env.REDIS_URL, { maxRetriesPerRequest: null });
const queue = new Queue("bench", { connection });
const worker = new Worker("bench", async (job) => job.data.n, { connection, concurrency: CONCURRENCY });
await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);

const jobs = Number(process.env.JOBS);
let [added, completed] = [0, 0];
const done = new Promise((resolve, reject) => worker.on("error", reject).on("completed", () => ++completed === jobs && resolve()));
const produce = async () => {
  while (added < jobs) await queue.add("job", { n: added++ }, { removeOnComplete: true });
};
const start = performance.now();
await Promise.all([done, ...Array.from({ length: CONCURRENCY }, produce)]);
console.log((performance.now() - start) / 1000);
process.exit(0);
