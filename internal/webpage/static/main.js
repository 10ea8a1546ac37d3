// Polls the node and passes its responses to the parts of the page.

import { find } from "./dom.js";
import { showFindings } from "./findings.js";
import { showAlarms, showVerdict, starting, unreachable, verdictOf } from "./health.js";
import { showListing } from "./listing.js";
import { showIdentity, showStore } from "./node.js";
import { Overview } from "./overview.js";
import { get, poll } from "./poll.js";
import { showUpkeep } from "./upkeep.js";

/** @import { Listing, Live, Status } from "./types.js" */

/** In milliseconds. A listing costs the node more than a status, so it is fetched less often. */
const liveInterval = 1000, listingInterval = 3000, typingPause = 150;

const data = find("#data");
const filter = /** @type {HTMLInputElement} */ (find("#filter"));
const overview = new Overview((name, params) => get(`page/${name}?${new URLSearchParams(params)}`));
find("#overview").append(overview.element);

/** @type {Status | undefined} */
let status;
let respondedAt = Date.now();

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
  const now = Date.parse(live.now);
  for (const show of [showIdentity, showAlarms, showStore]) show(status);
  showFindings(status, now);
  overview.show(status, live.points.at(-1), now);
  showUpkeep(status, now);
}

async function refreshListing() {
  if (document.hidden) return;
  const wanted = filter.value;
  const listing = /** @type {Listing | undefined} */ (await get(`page/streams?filter=${encodeURIComponent(wanted)}`));
  if (wanted !== filter.value) return; // a request for the new filter follows
  find("#listing").classList.toggle("stale", !listing && !data.classList.contains("stale"));
  if (listing) showListing(listing);
}

let typing = 0;
filter.addEventListener("input", () => {
  clearTimeout(typing);
  typing = setTimeout(refreshListing, typingPause);
});
document.addEventListener("visibilitychange", refreshListing);
poll(refreshLive, liveInterval);
poll(refreshListing, listingInterval);
