// Polls the node and passes its responses to the parts of the page.

import { Chart, linear, logarithmic, spans } from "./chart.js";
import { find } from "./dom.js";
import { showFindings } from "./findings.js";
import { compact, count, latency } from "./format.js";
import { showAlarms, showVerdict, starting, unreachable, verdictOf } from "./health.js";
import { showListing } from "./listing.js";
import { showMembers } from "./members.js";
import { showFigures, showIdentity, showStore } from "./node.js";
import { get, poll } from "./poll.js";
import { showUpkeep } from "./upkeep.js";

/** @import { Listing, Live, Point, Status, Totals } from "./types.js" */

/** In milliseconds. A listing costs the node more than a status, so it is fetched less often. */
const liveInterval = 1000, listingInterval = 3000, dayInterval = 15_000, typingPause = 150;

const data = find("#data");
const filter = /** @type {HTMLInputElement} */ (find("#filter"));
const span = /** @type {HTMLSelectElement} */ (find("#span"));
const charts = [
  new Chart("#rate", [
    { label: "Published", tone: "accent", value: (point) => point.publishes, filled: true },
    { label: "Delivered", tone: "info", value: (point) => point.deliveries },
    { label: "Acked", tone: "violet", value: (point) => point.acks },
    { label: "Refused", tone: "bad", value: (point) => point.refusals, quiet: true },
  ], { axis: linear, tick: compact, value: count }),
  new Chart("#latency", [
    { label: "Mean commit", tone: "accent", value: (point) => point.commit?.mean },
    { label: "Slowest commit", tone: "warn", value: (point) => point.commit?.longest },
    { label: "Mean disk sync", tone: "info", value: (point) => point.sync?.mean },
  ], { axis: logarithmic, tick: latency, value: latency }),
];

/** @type {Status | undefined} */
let status;
/** @type {Totals | undefined} */
let totals;
let respondedAt = Date.now();
/** @type {Record<keyof typeof spans, Point[]>} */
const history = { minutes: [], day: [] };

function showCharts() {
  const chosen = span.value === "day" ? "day" : "minutes";
  for (const chart of charts) chart.show(history[chosen], spans[chosen]);
}

async function refreshDay() {
  if (span.value !== "day" || document.hidden) return;
  history.day = /** @type {Point[] | undefined} */ (await get("page/day")) ?? history.day;
  showCharts();
}

async function refreshLive() {
  const live = /** @type {Live | undefined} */ (await get("page/live"));
  data.classList.toggle("stale", !live?.status);
  if (!live) {
    showVerdict(unreachable((Date.now() - respondedAt) / 1000), status?.name ?? "");
    return;
  }
  respondedAt = Date.now();
  if (!live.status) {
    showVerdict(starting(live.starting ?? ""), status?.name ?? "");
    return;
  }
  status = live.status;
  data.removeAttribute("hidden");
  showVerdict(verdictOf(status), status.name);
  for (const show of [showIdentity, showAlarms, showMembers, showStore]) show(status);
  showFigures(status, totals);
  showUpkeep(status, Date.parse(live.now));
  showFindings(status, Date.parse(live.now));
  history.minutes = live.points;
  if (span.value !== "day") showCharts();
}

async function refreshListing() {
  if (document.hidden) return;
  const wanted = filter.value;
  const listing = /** @type {Listing | undefined} */ (await get(`page/streams?filter=${encodeURIComponent(wanted)}`));
  if (wanted !== filter.value) return; // a request for the new filter follows
  find("#listing").classList.toggle("stale", !listing && !data.classList.contains("stale"));
  if (!listing) return;
  totals = listing.totals;
  showListing(listing);
  if (status) showFigures(status, totals);
}

let typing = 0;
filter.addEventListener("input", () => {
  clearTimeout(typing);
  typing = setTimeout(refreshListing, typingPause);
});
document.addEventListener("visibilitychange", refreshListing);
span.addEventListener("change", () => {
  showCharts();
  void refreshDay();
});
poll(refreshDay, dayInterval);
poll(refreshLive, liveInterval);
poll(refreshListing, listingInterval);
