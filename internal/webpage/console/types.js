// The responses of the HTTP API, and what the views share.

/** @import { Child } from "../static/dom.js" */
/** @import { Point, Summary } from "../static/types.js" */

/** @typedef {number | string} Seq a string if a number would round it */
/** @typedef {Record<string, Seq | string[] | null | undefined>} Params those without a value are left out, and a list repeats its name */
/**
 * @template T
 * @typedef {{items: T[], next?: Seq}} Page
 */

/**
 * @typedef {object} Route the place that a link names
 * @property {string[]} names the parts of its path
 * @property {Record<string, string | undefined>} query
 * @property {AbortSignal} signal ends when the user goes elsewhere
 * @property {User} [caller] as of the beginning of the visit
 */

/**
 * @typedef {object} View
 * @property {string} title
 * @property {Child[]} content
 * @property {boolean} [still] It is not renewed. Every other view follows the node.
 */

/** @typedef {{user: string, account: string, admin: boolean, publish: {allow?: string[], deny?: string[]}, node: string, cluster: string}} User */
/** @typedef {{stream: string, seq: Seq, duplicate?: boolean}} Ack */
/**
 * @typedef {{seq: Seq, time: string, origin_time?: string, subject: string, sender?: string, client?: string, headers?: Record<string, string[]>,
 *   size: number, data: string}} Message
 */
/** @typedef {{key: string, revision: Seq, time: string, deleted?: boolean, size: number, data: string}} Revision */
/** @typedef {{name: string, description?: string, size: number, mtime: string, options?: {link?: object}}} StoredObject */
/**
 * @typedef {{kind: string, account?: string, stream?: string, consumer?: string, removed?: boolean, clearable?: boolean,
 *   cause: string, remedy: string, since: string}} Finding
 */
/**
 * @typedef {Summary & {now: string, rates: Point, findings: Finding[], memory_holders?: MemoryHolder[],
 *   unlisted?: number}} Overview
 */
/** @typedef {Pick<Client, "id" | "name" | "protocol" | "user" | "traffic"> & {member: string}} ClientRow */
/** @typedef {{kind: string, stream?: string, client?: string, count?: number, bytes: number}} MemoryHolder */

/**
 * @typedef {object} Stream
 * @property {{name: string, description?: string, subjects?: string[], retention: string, max_msgs_per_subject: number,
 *   max_msgs: number, max_bytes: number, discard: string, metadata?: Record<string, string>}} config
 * @property {number} [rate] messages a second
 * @property {{consumer: string, messages: number}} [backlog]
 * @property {{messages: number, bytes: number, first_seq: Seq, last_seq: Seq, last_ts: string, num_subjects?: number, consumer_count: number}} state
 */

/**
 * @typedef {object} Consumer
 * @property {string} stream_name
 * @property {string} name
 * @property {{description?: string, deliver_subject?: string, max_ack_pending?: number, filter_subject?: string, filter_subjects?: string[]}} config
 * @property {{stream_seq: Seq, last_active?: string}} delivered
 * @property {{stream_seq: Seq, last_active?: string}} ack_floor
 * @property {number} num_pending
 * @property {number} num_ack_pending
 * @property {number} num_redelivered
 * @property {number} num_waiting
 * @property {boolean} [push_bound]
 * @property {boolean} [paused]
 * @property {{seq: Seq, deliveries: number, due?: string}[]} [unacked]
 * @property {{cause: string, intended?: boolean, messages: number, sequences: {first: Seq, last: Seq}[], latest: string}[]} [losses]
 * @property {Finding[]} findings
 * @property {boolean} [findings_cut]
 * @property {{subject: string, stream?: string, stored: number, waiting: number, obstacle?: string}} [dead_letters]
 * @property {{count: number, oldest: {key?: string, seq: Seq, time: string, waiting: number}[]}} [blocked_keys]
 */

/** @typedef {{filter: string, qos: number}} Subscription */
/**
 * @typedef {{member: string, address: string, version?: string, since: string, ended?: string, reason?: string,
 *   subscription_count?: number, subscriptions?: Subscription[]}} Connection
 */

/**
 * @typedef {object} Session
 * @property {boolean} connected
 * @property {string} since
 * @property {boolean} persistent
 * @property {number} expiry_seconds
 * @property {string} [expires]
 * @property {boolean} has_will
 * @property {number} subscription_count
 * @property {Subscription[]} subscriptions
 * @property {{messages: number, bytes: number, max_messages: number, max_bytes: number}} queue
 * @property {{cause: string, refused?: boolean, messages: number, detail?: string, latest: string}[]} [losses]
 */

/** @typedef {{messages: number, bytes: number, messages_per_s: number, bytes_per_s: number}} Flow */
/**
 * @typedef {{in: Flow, out: Flow, last_message?: string, max_messages_per_s?: number, slowed_messages?: number,
 *   dropped_messages?: number, missed_messages?: number}} Traffic
 */

/**
 * @typedef {{id: string, protocol: string, name: string, user: string, connection_count: number, connections: Connection[],
 *   last_ended?: Connection, session?: Session, traffic: Traffic | null}} Client
 */

/** @typedef {{time: string, qos: number, size: number, data: string}} Retained */
/** @typedef {{topic: string, below: number, retained?: Retained}} Topic */
/** @typedef {{topic: string, time: string, retain: boolean, size: number, data: string}} LastValue */
/** @typedef {{items: LastValue[], full?: boolean, began?: boolean, missing?: string[], busy?: string[]}} Watched */

/** @typedef {{topic: string, client: string, messages: number, latest: string}} Untaken */

export {};
