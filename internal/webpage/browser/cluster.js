// Real nodes on loopback, and a client for them.

import { execFile, spawn } from "node:child_process";
import { randomBytes, randomInt } from "node:crypto";
import { once } from "node:events";
import { closeSync, mkdtempSync, openSync, rmSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

/** @import { ChildProcess } from "node:child_process" */
/** @import { AddressInfo, Server } from "node:net" */

// The ports are free while a node is down. No other process takes them meanwhile, because none uses this address.
export const host = `127.${randomInt(16, 216)}.${randomInt(256)}.${randomInt(1, 255)}`;

/** @param {Server} server */
async function listen(server) {
  await once(server.listen(0, host), "listening");
  return /** @type {AddressInfo} */ (server.address()).port;
}

/** One member. Its mesh connections pass through a relay, which can slow them down. */
class Member {
  /** @type {ChildProcess | undefined} */
  #process;
  ports = { clients: 0, mqtt: 0, monitor: 0, http: 0, routes: 0, mesh: 0, relay: 0 };

  /**
   * @param {string} name
   * @param {Cluster} cluster
   */
  constructor(name, cluster) {
    this.name = name;
    this.cluster = cluster;
    this.relay = createServer((near) => {
      const far = connect(this.ports.mesh, host);
      for (const [from, to] of /** @type {const} */ ([[near, far], [far, near]])) {
        from.setNoDelay().on("error", () => to.destroy()).on("close", () => to.destroy()).on("data", (chunk) => {
          to.write(chunk);
          const delay = (1000 * chunk.length) / cluster.bytesPerSecond;
          if (delay >= 1) setTimeout(() => from.resume(), delay, from.pause());
        });
      }
    });
  }

  get url() {
    return `http://${host}:${this.ports.monitor}/`;
  }

  start() {
    const { directory, program } = this.cluster;
    const log = openSync(join(directory, `${this.name}.log`), "a");
    this.#process = spawn(program, ["run", "--config", `${this.name}.toml`], { cwd: directory, stdio: ["ignore", log, log] });
    closeSync(log);
  }

  /** @param {NodeJS.Signals} signal */
  signal(signal) {
    this.#process?.kill(signal);
  }

  async kill() {
    if (this.#process?.kill("SIGKILL")) await once(this.#process, "exit");
  }

  wipe() {
    rmSync(join(this.cluster.directory, this.name), { recursive: true });
    // A store on a RAM disk has left this beside the member's record.
    rmSync(join(this.cluster.directory, `${this.name}.toml.record.last-backup`), { force: true });
  }
}

export class Cluster {
  directory = mkdtempSync(join(tmpdir(), "holdfast-page-"));
  /** The speed of each mesh connection. */
  bytesPerSecond = Infinity;
  /** The nodes' findings_after. Set it before start. */
  findingsAfter = "1h";

  /** @param {string} program the holdfast binary */
  constructor(program, names = ["n1", "n2", "n3"]) {
    this.program = program;
    this.members = names.map((name) => new Member(name, this));
  }

  /** @param {(member: Member) => void} [configure] adds to a member's file before its start */
  async start(configure) {
    const reserved = [];
    for (const { ports, relay } of this.members) {
      ports.relay = await listen(relay);
      for (const use of /** @type {const} */ (["clients", "mqtt", "monitor", "http", "routes", "mesh"])) {
        const server = createServer();
        reserved.push(server);
        ports[use] = await listen(server);
      }
    }
    for (const server of reserved) server.close();
    writeFileSync(join(this.directory, "secret"), randomBytes(32).toString("base64"), { mode: 0o600 });
    const list = this.members.map(({ name, ports }) => `{ name = "${name}", mesh = "${host}:${ports.relay}", routes = "${host}:${ports.routes}" }`);
    for (const member of this.members) {
      const { name, ports } = member;
      writeFileSync(join(this.directory, `${name}.toml`), `
        name = "${name}"
        store = "${name}"
        store_limit_mb = 128
        findings_after = "${this.findingsAfter}"
        nats.listen = "${host}:${ports.clients}"
        monitor.listen = "${host}:${ports.monitor}"
        [fleet]
        [cluster]
        name = "harbour"
        listen = "${host}:${ports.mesh}"
        when_majority_lost = "wait"
        secret_file = "secret"
        member = [${list.join(", ")}]`);
      configure?.(member);
      member.start();
    }
  }

  async awaitHealth() {
    for (const { ports } of this.members) await promisify(execFile)(this.program, ["health", "--wait", "1m", "--monitor", `${host}:${ports.monitor}`]);
  }

  /** @param {string} name */
  member(name) {
    const member = this.members.find((candidate) => candidate.name === name);
    if (!member) throw new Error(`no member ${name}`);
    return member;
  }

  async stop() {
    for (const member of this.members) {
      await member.kill();
      member.relay.close();
    }
    rmSync(this.directory, { recursive: true });
  }
}

/** The least of a NATS client: it publishes, and it acknowledges deliveries. */
export class Client {
  /** @type {Map<string, (body: string) => void>} */
  #waiting = new Map();
  #unread = "";
  #requests = 0;

  /** @param {number} port */
  constructor(port) {
    this.socket = connect(port, host).setNoDelay().setEncoding("latin1");
    this.socket.on("error", () => this.socket.destroy()).on("data", (text) => this.#read(String(text)));
    this.socket.write('CONNECT {"verbose":false}\r\nSUB inbox.* 1\r\n');
  }

  /** @param {string} text */
  #read(text) {
    this.#unread += text;
    for (let end; (end = this.#unread.indexOf("\r\n")) >= 0; ) {
      const words = this.#unread.slice(0, end).split(" ");
      const next = words[0] === "MSG" ? end + 4 + Number(words.at(-1)) : end + 2;
      if (next > this.#unread.length) return;
      if (words[0] === "PING") this.socket.write("PONG\r\n");
      if (words[0] === "MSG") this.#waiting.get(words[1] ?? "")?.(this.#unread.slice(end + 2, next - 2));
      if (words[3]?.startsWith("$JS.ACK.") && words[2] === "1") this.publish(words[3], "");
      this.#unread = this.#unread.slice(next);
    }
  }

  /**
   * @param {string} subject
   * @param {string} body
   * @param {string} reply
   */
  publish(subject, body, reply = "") {
    this.socket.write(`PUB ${subject} ${reply} ${Buffer.byteLength(body)}\r\n${body}\r\n`);
  }

  /**
   * Returns the JSON response to a request, and throws if there is none.
   * @param {string} subject
   * @param {string} body
   * @returns {Promise<{error?: {description: string}}>}
   */
  async request(subject, body) {
    const reply = `inbox.${++this.#requests}`;
    const response = new Promise((resolve) => this.#waiting.set(reply, resolve));
    this.publish(subject, body, reply);
    const text = await Promise.race([response, sleep(20_000, undefined, { ref: false })]);
    this.#waiting.delete(reply);
    if (typeof text !== "string") throw new Error(`no response on ${subject}`);
    return JSON.parse(text);
  }

  /**
   * Calls the JetStream API, and throws its error.
   * @param {string} call
   * @param {object} body
   */
  async api(call, body) {
    const { error } = await this.request(`$JS.API.${call}`, JSON.stringify(body));
    if (error) throw new Error(`${call}: ${error.description}`);
  }
}
