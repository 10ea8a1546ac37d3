// Uses the empty bucket "settings" with the settings of the manual's sample.

import assert from "node:assert/strict";
import { env } from "node:process";
import { Kvm } from "@nats-io/kv";
import { connect } from "@nats-io/transport-node";

const nc = await connect({
  servers: env.NATS_URL?.split(","),
  tls: { caFile: env.NATS_CA },
  user: env.NATS_USER,
  pass: env.NATS_PASSWORD,
  inboxPrefix: `_REPLY.${env.NATS_USER}`,
});
// @ts-expect-error kv 3.4 brings its own older nats-core, whose types differ from those of the connection
const bucket = await new Kvm(nc).open("settings");

const first = await bucket.create("mode", "eco");
assert.equal((await bucket.get("mode"))?.string(), "eco");
const watcher = await bucket.watch();
await bucket.update("mode", "boost", first);
await assert.rejects(bucket.update("mode", "stale", first), /wrong last sequence/);
await bucket.put("light", "on");
await bucket.delete("light");

const seen = [];
for await (const entry of watcher) {
  seen.push(`${entry.operation} ${entry.key} ${entry.string()}`);
  if (entry.operation === "DEL") break;
}
assert.deepEqual(seen, ["PUT mode eco", "PUT mode boost", "PUT light on", "DEL light "]);
const keys = [];
for await (const key of await bucket.keys()) keys.push(key);
assert.deepEqual(keys, ["mode"]);
await nc.close();
