// Follows the bucket "watched" with both kinds of ordered consumer, and prints each revision. Two more ask for new
// messages only.
import { connect } from "@nats-io/transport-node";
import { DeliverPolicy, jetstream } from "@nats-io/jetstream";

const nc = await connect({ servers: process.argv.slice(2), noRandomize: true, ignoreClusterUpdates: true, reconnectTimeWait: 50 });
const consumers = jetstream(nc).consumers;
for (const kind of ["new", "newer"]) {
  const late = await consumers.get("KV_watched", { deliver_policy: DeliverPolicy.New, filter_subjects: `$KV.watched.${kind}` });
  await late.consume({ callback: (m) => console.log(kind, m.seq), expires: 2000, idle_heartbeat: 1000 });
}
const pull = await consumers.get("KV_watched");
await pull.consume({ callback: (m) => console.log("pull", m.seq), expires: 2000, idle_heartbeat: 1000 });
const push = await consumers.getPushConsumer("KV_watched");
await push.consume({ callback: (m) => console.log("push", m.seq) });
