// Package fleet collects the reports of sites at a hub, and shows them, for `holdfast fleet` and the console.
//
// A [Hub] subscribes to the reports, and reads the earlier ones from a stream if there is one (hub.go). It keeps
// the last report of each member in a [Table] (table.go). A [View] of the table has one [Site] for each site,
// worst first (site.go, problems.go). The terminal (text.go), the page and the metrics (http.go) show views.
// Package deploy may add to a view how each site stands to its directory (deployments.go).
//
// Reports are untrusted. Package sitereport bounds each of them, and the table bounds their number. Names of
// sites and members come from the subject, so the hub's permissions decide who can report for a site.
package fleet
