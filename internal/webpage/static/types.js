// The JSON that the node and `holdfast fleet` send. Only the type checker reads this file.

/**
 * @typedef {object} Member nodestatus.MemberStatus
 * @property {string} name
 * @property {string} state
 * @property {boolean} connected
 * @property {boolean} votes
 * @property {string} [address]
 * @property {string} [role]
 * @property {string} [version]
 * @property {boolean} [avoids_leading]
 * @property {{entries: number, waiting: number, disk_failing?: boolean}} [repairs]
 * @property {number} [lag]
 * @property {string} [unrouted]
 * @property {string} [reason]
 * @property {string} [remedy]
 * @property {boolean} [file_differs]
 * @property {{bytes: number, total: number}} [joining]
 */

/**
 * @typedef {object} Status nodestatus.Status
 * @property {string} name
 * @property {string} cluster
 * @property {string} version
 * @property {string} store
 * @property {number} epoch
 * @property {number} term
 * @property {string} leader
 * @property {number} commit
 * @property {number} applied
 * @property {{state: string, title: string, troubles?: Record<string, string>}} verdict
 * @property {string} [details_hidden]
 * @property {string} [waiting]
 * @property {string} [member_list_change]
 * @property {{ready: boolean, obstacle?: string}} [upgrade]
 * @property {Member[]} members
 * @property {Problem[]} problems
 * @property {string[]} alarms
 * @property {string[]} warnings
 * @property {Finding[]} findings
 * @property {Record<string, number>} [finding_counts]
 * @property {{account: string, hubs: string[], configured: number, connected: number}[]} [uplinks]
 * @property {{count: number, stalled: number, max_lag: number, worst?: Source[]}} [sources]
 * @property {{messages: number, bytes: number, seconds?: number}} [backlog]
 * @property {Bridge[]} [bridges]
 * @property {string} [last_backup]
 * @property {string} [last_backup_member]
 * @property {string} [last_backup_doubt]
 * @property {Usage} [usage]
 * @property {{full_in_seconds?: number}} [disk_forecast]
 * @property {{target: string, lag_seconds: number, error?: string}[]} [archives]
 * @property {{use: string, expires: string}[]} [certificates]
 * @property {string[]} foundings
 * @property {number} store_bytes
 * @property {number} room_bytes
 * @property {string} [shortage]
 * @property {number} memory_budget_bytes
 * @property {number} memory_used_bytes
 * @property {string} [memory_shortage]
 * @property {number} streams
 * @property {{file: string, store: string, bytes: number, time: string, reason: string}[]} quarantine
 * @property {string} [quarantine_excess]
 * @property {number} uptime_seconds
 */

/**
 * @typedef {Pick<Status, "name" | "leader" | "verdict" | "waiting" | "members" | "problems" | "alarms" |
 *   "member_list_change" | "upgrade" | "usage" | "bridges" | "last_backup" | "last_backup_member" | "last_backup_doubt" | "disk_forecast" |
 *   "uptime_seconds" | "store_bytes" | "room_bytes" | "shortage" | "memory_used_bytes" | "memory_budget_bytes">} Summary the part of a status that the console has too
 */

/**
 * @typedef {{mqtt_addresses?: string[], http_address?: string, http_has_tls?: boolean, monitor_address?: string,
 *   clients: {nats: number, mqtt: number}}} Usage
 */

/**
 * @typedef {object} Point history.Point
 * @property {number} from in milliseconds
 * @property {number} time of its end
 * @property {number} mqtt_received
 * @property {number} mqtt_sent
 * @property {number} clients
 * @property {number} store_bytes
 * @property {number} publishes
 * @property {number} deliveries
 * @property {number} acks
 * @property {number} refusals
 * @property {{mean: number, longest: number}} [commit]
 * @property {{mean: number, longest: number}} [sync]
 */

/** @typedef {{kind: string, account?: string, stream?: string, consumer?: string, cause: string, remedy: string, since: string}} Finding */
/** @typedef {{account: string, stream: string, origin: string, api?: string, lag: number, stalled?: string}} Source */
/**
 * @typedef {{name: string, connected: boolean, reason?: string, backlog: number, dead_letters: number, oldest_seconds: number,
 *   space_seconds?: number, address?: string, client_id?: string, down_seconds?: number, problems?: string[]}} Bridge
 */
/** @typedef {{now: number, points: Point[]}} Plot */
/**
 * @typedef {{kind: string, time: string, last?: string, count?: number, member: string, also?: string[], severity?: Problem["severity"], ends?: boolean,
 *   text: string, continues?: boolean, stopped_after?: string}} SiteEvent
 */
/** @typedef {{events: SiteEvent[], missing?: string[], notes?: string[]}} EventList */
/** @typedef {{now: string, status: Status | null, starting?: string, points: Point[]}} Live */
/** @typedef {{account: string, name: string, messages: number, bytes: number, consumers: number, backlog: number}} Stream */
/** @typedef {{account: string, stream: string, name: string, pending: number, unacknowledged: number, redelivered: number}} Consumer */
/** @typedef {{streams: number, consumers: number, messages: number, bytes: number, pending: number, unacknowledged: number}} Totals */
/** @typedef {{totals: Totals, streams: Stream[], consumers: Consumer[], matching_streams: number, matching_consumers: number}} Listing */

/** @typedef {{severity: "alarm" | "finding" | "warning", kind: string, text: string, remedy?: string, likely_cause?: {text: string}}} Problem */
/** @typedef {"down" | "silent" | "alarm" | "warning" | "healthy"} Health */

/**
 * @typedef {object} Site fleet.Site
 * @property {string} name
 * @property {Health} health
 * @property {number} report_age_seconds
 * @property {boolean} [never_reported]
 * @property {{text: string}[]} problems
 * @property {{connected: boolean}[]} members
 * @property {string[]} versions
 * @property {Record<string, string>} [deployments]
 * @property {{behind: boolean, differences: {text: string}[]}} [directory]
 * @property {number} free_bytes
 * @property {number} source_lag
 * @property {{messages: number, bytes: number, seconds?: number}} [backlog]
 * @property {number} [backup_age_seconds]
 * @property {number} [archive_lag_seconds]
 */

/** @typedef {{connected: boolean, stream?: string, ignored: number, counts: Record<Health, number>, sites: Site[]}} Fleet */

/** @typedef {"good" | "warn" | "bad" | "info" | "accent" | "violet" | "plain"} Tone a colour of style.css */

export {};
