// BullMQ runs plain, delayed, retried and dependent jobs.
import assert from "node:assert/strict";
import { FlowProducer, Queue, QueueEvents, Worker } from "bullmq";
import { Redis } from "ioredis";

const connection = new Redis(process.env.REDIS_URL, { maxRetriesPerRequest: null });
const queue = new Queue("scores", { connection });
const events = new QueueEvents("scores", { connection, lastEventId: "0" });
const flows = new FlowProducer({ connection });

const processors = {
  double: (job) => 2 * job.data,
  flaky: (job) => (job.attemptsMade > 0 ? "second attempt" : Promise.reject(new Error("first attempt"))),
  sum: async (job) => Object.values(await job.getChildrenValues()).reduce((sum, value) => sum + value),
};
const children = [1, 2, 3].map((data) => ({ name: "double", queueName: "scores", data }));
const jobs = [
  await queue.add("double", 21),
  await queue.add("double", 4, { delay: 50, priority: 2 }),
  await queue.add("flaky", null, { attempts: 2 }),
  (await flows.add({ name: "sum", queueName: "scores", children })).job,
];
const worker = new Worker("scores", async (job) => processors[job.name](job), { connection, concurrency: 4 });

assert.deepEqual(await Promise.all(jobs.map((job) => job.waitUntilFinished(events))), [42, 8, "second attempt", 12]);
assert.equal(await queue.getCompletedCount(), 7);
await Promise.all([worker.close(), events.close(), flows.close()]);
await queue.obliterate();
assert.deepEqual(await connection.keys("bull:scores:*"), []);
await connection.quit();
