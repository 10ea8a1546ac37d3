// Passes each message of in/NAME on to out/NAME with QoS 2. The arguments are NAME and the WebSocket URLs of the nodes.
import mqtt from "mqtt";

const [name, ...urls] = process.argv.slice(2);
const servers = urls.map((url) => ({ host: new URL(url).hostname, port: Number(new URL(url).port) }));
const client = mqtt.connect({
  servers,
  protocol: "ws",
  path: "/mqtt",
  protocolVersion: 5,
  clientId: name,
  clean: false,
  properties: { sessionExpiryInterval: 3600 },
  reconnectPeriod: 200,
  reconnectOnConnackError: true,
});
client.on("error", (error) => console.log(error.message));
client.on("message", (_, payload) => client.publish(`out/${name}`, payload, { qos: 2 }));
await client.subscribeAsync(`in/${name}`, { qos: 2 });
console.log("subscribed");
