// An edge node of Sparkplug B that announces itself at each connect. The argument is the URL of a node.
import sparkplug from "sparkplug-client";

const client = sparkplug.newClient({
  serverUrl: process.argv[2],
  username: "edge",
  password: "unused",
  groupId: "plant",
  edgeNode: "edge",
  clientId: "edge",
  keepalive: 60,
});
client.on("error", (error) => console.log(error.message));
client.on("birth", () => {
  client.publishNodeBirth({ timestamp: Date.now(), metrics: [{ name: "pressure", value: 7, type: "Int32" }] });
});
