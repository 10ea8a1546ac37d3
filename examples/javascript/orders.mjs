// Publishes a message with retries, and consumes it. docs/develop/applications.md describes the
// variables and the stream ORDERS that it needs.
//
//   npm install @nats-io/transport-node@3.5.0 @nats-io/jetstream@3.5.0
//   node orders.mjs
//
// With Deno, run `deno run --allow-env --allow-net --allow-read orders.mjs` instead of node.

import { env } from "node:process";
import { setTimeout } from "node:timers/promises";
import { AckPolicy, JetStreamApiError, jetstreamManager } from "@nats-io/jetstream";
import { connect } from "@nats-io/transport-node";

const temporary = [10008, 10023, 10167];

/**
 * Repeats a request until it has a result, or JetStream refuses it for good.
 * @template T
 * @param {() => Promise<T | null>} request
 * @returns {Promise<T>}
 */
async function retry(request) {
  for (let attempt = 1; ; attempt++) {
    try {
      const result = await request();
      if (result === null) throw new Error("no message");
      return result;
    } catch (error) {
      const refused = error instanceof JetStreamApiError && !temporary.includes(error.code);
      if (refused || attempt === 20) throw error;
      await setTimeout(250);
    }
  }
}

const nc = await connect({
  servers: env.NATS_URL?.split(","),
  maxReconnectAttempts: -1,
  tls: { caFile: env.NATS_CA },
  user: env.NATS_USER,
  pass: env.NATS_PASSWORD,
  inboxPrefix: `_REPLY.${env.NATS_USER}`,
});
const manager = await retry(() => jetstreamManager(nc));
const js = manager.jetstream();

const ack = await retry(() => js.publish("orders.new", "eggs", { msgID: "order-17", timeout: 4000 }));
console.log("stored as", ack.seq);

await retry(() => manager.consumers.add("ORDERS", { durable_name: "sample", ack_policy: AckPolicy.Explicit }));
const worker = await retry(() => js.consumers.get("ORDERS", "sample"));
const message = await retry(() => worker.next({ expires: 4000 }));
console.log("received", message.string());
await message.ackAck();
await nc.close();
