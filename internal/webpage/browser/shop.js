// The cluster of the console's test: a shop's streams, and others with markup wherever a client can put it.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { appendFileSync, readFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { Cluster, host } from "./cluster.js";

export const markup = "<img src=x onerror=alert(1)><script>alert(2)</script>";
// The name of a stream or consumer can have no blank, slash or ">".
export const markupName = `<img\u00a0src=x\u00a0onerror=alert(1)&amp;"'#?%${"W".repeat(80)}`;

// All users have the password "p".
export const hash = "$2a$04$GTQifQrmxXYzH9kBDb1FxO4cv6A53sQrsCHiNMXqQ9ZB4V2hlJ6Om";
const tables = `
  [http]
  listen = "${host}:0"
  [[user]]
  name = "operator"
  password_hash = "${hash}"
  admin = true
  [[user]]
  name = "reader"
  password_hash = "${hash}"
  read = ["ORDERS"]
  [[user]]
  name = "clerk"
  password_hash = "${hash}"
  read = ["ORDERS", "DEAD"]
  read_buckets = ["settings"]
  publish = ["orders.north.*"]
  [[stream]]
  name = "ORDERS"
  subjects = ["orders.>"]
  consumer = [
    { name = "billing", ack_wait = "1h", metadata = { "holdfast.dead_letter" = "dead.orders" } },
    { name = "shipping", ack_wait = "1h", metadata = { "holdfast.ordered_by" = "subject:2" } },
  ]
  [[stream]]
  name = "DEAD"
  subjects = ["dead.>"]
  [[stream]]
  name = ${JSON.stringify(markupName)}
  description = ${JSON.stringify(markup)}
  subjects = ["markup.>"]
  first_seq = 1152921504606846977
  consumer = [{ name = ${JSON.stringify(markupName)}, metadata = { "holdfast.dead_letter" = "dead.markup" } }]
  [[stream]]
  name = "REPORTS"
  subjects = ["holdfast.fleet.>"]
  max_msgs_per_subject = 1
  [[bucket]]
  name = "settings"
  history = 5
  [[object_store]]
  name = "files"
`;

/**
 * Repeats a probe until it returns a value.
 * @template T
 * @param {() => Promise<T> | T} probe
 */
export async function until(probe) {
  for (const deadline = Date.now() + 60_000; Date.now() < deadline; await sleep(50)) {
    const value = await probe();
    if (value) return value;
  }
  throw new Error(`timeout: ${probe}`);
}

export class Shop extends Cluster {
  /** The first leader. */
  leader = this.member("n1");
  /** Another member, and the address of its console. */
  follower = this.leader;
  url = "";
  findingsAfter = "1s";

  async open() {
    await this.start();
    for (const member of this.members) {
      await member.kill();
      appendFileSync(join(this.directory, `${member.name}.toml`), tables);
      member.start();
    }
    await this.awaitHealth();
    this.leader = this.member((await (await fetch(`${this.leader.url}status`)).json()).leader);
    this.follower = this.members.find((member) => member !== this.leader) ?? assert.fail();
    const log = join(this.directory, `${this.follower.name}.log`);
    this.url = await until(() => /^[^]*the HTTP API.*(http:\/\/[\d.:]+)/.exec(readFileSync(log, "utf8"))?.[1]);
    await this.#fill();
  }

  /**
   * Calls the HTTP API as the administrator.
   * @param {string} method
   * @param {string} target
   * @param {string | Uint8Array<ArrayBuffer>} [body]
   */
  async api(method, target, body) {
    const response = await fetch(`${this.url}/v1/${target}`, { method, body, headers: { Authorization: `Basic ${btoa("operator:p")}` } });
    const text = await response.text();
    assert.ok(response.ok, `${target}: ${text}`);
    return text;
  }

  /**
   * Sends the report of a site of one member.
   * @param {string} site
   * @param {object} more its further fields
   */
  report(site, more) {
    const members = [{ name: "n1", state: "voter", connected: true }];
    const report = { serving: true, members, free_bytes: 40e9, interval_seconds: 600, ...more };
    return this.api("POST", `publish/holdfast.fleet.${site}.n1`, JSON.stringify(report));
  }

  /** @param {string} commands of the NATS protocol */
  #connect(commands) {
    const socket = connect(this.follower.ports.clients, host);
    socket.write(`CONNECT {"verbose":false,"headers":true,"user":"operator","pass":"p"}\r\n${commands}\r\n`);
    return socket;
  }

  /**
   * Makes a request to JetStream's API.
   * @param {string} request its subject below $JS.API
   * @param {object} body
   */
  async js(request, body) {
    const payload = JSON.stringify(body), socket = this.#connect(`SUB in 1\r\nPUB $JS.API.${request} in ${payload.length}\r\n${payload}`);
    for await (const line of createInterface(socket)) {
      if (!line.startsWith("{")) continue;
      assert.ok(!line.includes('"error"'), line);
      break;
    }
    socket.destroy();
  }

  /**
   * Receives messages of a consumer, and responds to each. It leaves a message unacknowledged for "".
   * @param {string} stream
   * @param {string} consumer
   * @param {string[]} responses
   */
  async work(stream, consumer, responses) {
    const batch = String(responses.length);
    const socket = this.#connect(`SUB in 1\r\nPUB $JS.API.CONSUMER.MSG.NEXT.${stream}.${consumer} in ${batch.length}\r\n${batch}`);
    for await (const line of createInterface(socket)) {
      if (line === "PONG") break;
      const reply = /^H?MSG [^ ]+ 1 (\$JS\.ACK[^ ]+)/.exec(line)?.[1], response = reply && responses.shift();
      if (response) socket.write(`PUB ${reply} ${Buffer.byteLength(response)}\r\n${response}\r\n`);
      if (reply && responses.length === 0) socket.write("PING\r\n");
    }
    socket.destroy();
  }

  async #fill() {
    const shops = ["north", "harbour", "station"], goods = ["eggs", "flour", "oat milk", "coffee", "apples"];
    const reasons = ["card declined", "unknown customer", "card declined", "price list is missing", "tax number is invalid", "card declined"];
    for (let i = 0; i < 120; i++) {
      const order = { order: 48_200 + i, item: goods[i % 5], quantity: 1 + ((i * 7) % 9), total: (3.4 + i * 1.37).toFixed(2) };
      await this.api("POST", `publish/orders.${shops[(i + (i >> 4)) % 3]}.paid?header=Trace-Id:t${i}`, JSON.stringify(order));
    }
    await this.work("ORDERS", "billing", Array.from({ length: 96 }, (_, i) => (i % 16 === 9 ? `+TERM ${reasons[i >> 4]}` : "+ACK")));
    await this.work("ORDERS", "shipping", ["", "", ""]);
    await until(async () => JSON.parse(await this.api("GET", "streams/DEAD")).state.messages === reasons.length);

    const header = `NATS/1.0\r\n<b>name</b>: ${markup}\r\nno colon\r\n\r\n`; // no official client would send it
    const socket = this.#connect(`HPUB markup.<b>x</b>y ${header.length} ${header.length + markup.length}\r\n${header}${markup}`);
    await until(async () => JSON.parse(await this.api("GET", `streams/${encodeURIComponent(markupName)}`)).state.messages === 1);
    socket.destroy();
    await this.api("POST", "publish/markup.json", `{"id":12345678901234567890,"html":${JSON.stringify(markup)},"empty":{},"list":[1,"a\\":"]}`);
    await this.api("POST", "publish/markup.binary", Uint8Array.from({ length: 256 }, (_, i) => i));

    await this.api("PUT", "kv/settings/shops/north.opens", "08:00");
    await this.api("PUT", "kv/settings/shops/north.opens", markup);
    const name = `${markup}.html`, encoded = Buffer.from(name).toString("base64").replaceAll("+", "-").replaceAll("/", "_");
    const digest = `SHA-256=${createHash("sha256").update(markup).digest("base64url")}=`;
    await this.api("POST", "publish/$O.files.C.id", markup);
    await this.api("POST", `publish/$O.files.M.${encoded}`, JSON.stringify({ name, bucket: "files", nuid: "id", size: markup.length, chunks: 1, digest }));
  }
}
