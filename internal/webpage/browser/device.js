// The least of an MQTT 3.1.1 client. It waits for the response to each request, and expects no messages.

import { once } from "node:events";
import { connect } from "node:net";
import { host } from "./cluster.js";

/** @param {string} value */
const text = (value) => Buffer.concat([Buffer.of(Buffer.byteLength(value) >> 8, Buffer.byteLength(value)), Buffer.from(value)]);

export class Device {
  /** The responses come in the order of the requests. @type {(() => void)[]} */
  #waiting = [];
  #unread = Buffer.of();
  #lastID = 0;

  /** @param {number} port */
  constructor(port) {
    this.socket = connect(port, host).setNoDelay();
    this.socket.on("error", () => this.socket.destroy()).on("data", (/** @type {Buffer} */ chunk) => {
      this.#unread = Buffer.concat([this.#unread, chunk]);
      for (let size; (size = 2 + (this.#unread[1] ?? 0)) <= this.#unread.length; this.#unread = this.#unread.subarray(size)) this.#waiting.shift()?.();
    });
  }

  /**
   * Logs in with the password "p".
   * @param {{ports: {mqtt: number}}} member
   * @param {string} id
   * @param {string} user
   * @param {boolean} persistent
   */
  static async connect(member, id, user, persistent) {
    const device = new Device(member.ports.mqtt);
    await device.#request(0x10, text("MQTT"), Buffer.of(4, persistent ? 0xc0 : 0xc2, 0, 0), text(id), text(user), text("p"));
    return device;
  }

  /**
   * @param {number} type the first byte
   * @param {Buffer[]} parts less than 16 KiB
   * @returns {Promise<void>}
   */
  #request(type, ...parts) {
    const body = Buffer.concat(parts), length = body.length < 128 ? [body.length] : [body.length | 128, body.length >> 7];
    this.socket.write(Buffer.concat([Buffer.of(type, ...length), body]));
    return new Promise((resolve, reject) => {
      const timeout = setTimeout(reject, 40_000, new Error(`no response to the MQTT packet ${type}`));
      this.#waiting.push(() => resolve(clearTimeout(timeout)));
    });
  }

  #nextID() {
    this.#lastID++;
    return Buffer.of(this.#lastID >> 8, this.#lastID);
  }

  /** @param {string} filter gets QoS 1 */
  subscribe(filter) {
    return this.#request(0x82, this.#nextID(), text(filter), Buffer.of(1));
  }

  /**
   * Publishes a retained message with QoS 1.
   * @param {string} topic
   * @param {string} payload
   */
  retain(topic, payload) {
    return this.#request(0x33, text(topic), this.#nextID(), Buffer.from(payload));
  }

  /**
   * Publishes a message with QoS 1.
   * @param {string} topic
   */
  publish(topic, payload = "") {
    return this.#request(0x32, text(topic), this.#nextID(), Buffer.from(payload));
  }

  async leave() {
    await once(this.socket.end(Buffer.of(0xe0, 0)), "close");
  }
}
