// The overview below the verdict and the problems. The status page and the console both show it.

import { bar, fact, h, own, update } from "./dom.js";
import { bytes, count, duration, rate } from "./format.js";
import { bridgeCard, memberCards } from "./members.js";
import { Timeline } from "./timeline.js";

/** @import { Child } from "./dom.js" */
/** @import { Get } from "./timeline.js" */
/** @import { Point, Summary } from "./types.js" */

/** @param {Summary} status */
const hasMQTT = ({ usage, bridges }) => !!(usage?.mqtt_addresses || usage?.clients.mqtt || bridges);

/**
 * @param {string} term
 * @param {string} value
 * @param {Child[]} details
 */
const figure = (term, value, ...details) => fact(term, h("span", "value", value), h("small", "", ...details));

/**
 * @param {Summary} status
 * @returns {string}
 */
function diskFull({ shortage, disk_forecast: forecast }) {
  if (shortage) return "now";
  if (!forecast) return "unknown";
  return forecast.full_in_seconds ? `in ${duration(forecast.full_in_seconds)}` : "not in sight";
}

/**
 * @param {Summary} status
 * @param {number} now
 */
function backup({ last_backup: time, last_backup_member: member, last_backup_doubt: doubt }, now) {
  if (!time) return figure("Last backup", "none known");
  return figure("Last backup", duration(Math.max(0, now - Date.parse(time)) / 1000),
    member ? `ago, on ${member}` : "ago", !!doubt && h("span", "toned warn", `. It ${doubt}.`));
}

/**
 * @param {Summary} status
 * @param {Point | undefined} last
 * @param {number} now
 */
function figures(status, last, now) {
  const { members, store_bytes, room_bytes, memory_used_bytes, memory_budget_bytes } = status;
  const { nats = 0, mqtt = 0 } = status.usage?.clients ?? {};
  const { mqtt_received = 0, mqtt_sent = 0, publishes = 0, deliveries = 0 } = last ?? {};
  const voters = members.filter((member) => member.connected && member.votes).length;
  return [
    figure("Clients", count(nats + mqtt), hasMQTT(status) ? `${count(mqtt)} MQTT, ${count(nats)} NATS` : "connected"),
    hasMQTT(status)
      ? figure("MQTT received", rate(mqtt_received), `${rate(mqtt_sent)} sent`)
      : figure("Published to streams", rate(publishes), `${rate(deliveries)} delivered`),
    figure("Disk full", diskFull(status), `${bytes(room_bytes)} free`, bar(store_bytes / Math.max(1, store_bytes + room_bytes), status.shortage ? "bad" : "accent")),
    backup(status, now),
    figure("Voters online", `${voters} of ${members.length}`, `majority is ${Math.floor(members.length / 2) + 1}`),
    figure("State in RAM", bytes(memory_used_bytes), memory_budget_bytes > 0 && `of ${bytes(memory_budget_bytes)}`),
  ];
}

export class Overview {
  #figures = h("dl", "card figures");
  #peers = h("section", "");
  #timeline;

  /** @param {Get} get */
  constructor(get) {
    this.#timeline = new Timeline(get);
    this.element = own(h("div", "overview", this.#figures, this.#timeline.element, this.#peers));
  }

  /**
   * @param {Summary} status
   * @param {Point | undefined} last the point of the last second
   * @param {number} now by the node's clock, in milliseconds
   */
  show(status, last, now) {
    update(this.#figures, ...figures(status, last, now));
    this.#timeline.show(now, last, hasMQTT(status));
    update(this.#peers,
      h("h2", "", "Members"), h("ul", "members", ...memberCards(status)),
      status.bridges && h("h2", "", "Bridges"), status.bridges && h("ul", "members", ...status.bridges.map(bridgeCard)));
  }
}
