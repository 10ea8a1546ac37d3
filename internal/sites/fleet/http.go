package fleet

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"holdfast/internal/webpage"
)

// Handler serves the page at /, the view as JSON at /sites, and the metrics at /metrics.
func Handler(view func() *View) http.Handler {
	mux, registry := http.NewServeMux(), prometheus.NewRegistry()
	webpage.Register(mux.Handle, "fleet.html", nil)
	mux.HandleFunc("GET /sites", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Cache-Control", "no-store")
		webpage.WriteJSON(w, view())
	})
	registry.MustRegister(collector(view))
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	return mux
}

func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("holdfast_fleet_"+name, help, labels, nil)
}

// No label takes its value from a payload, so a site cannot add series by changing its reports.
var (
	hubConnected = describe("connected", "1 if the command is connected to the hub.")
	ignored      = describe("ignored_messages_total", "Messages with an invalid subject, and reports of sites beyond the limit.")
	siteCount    = describe("sites", "The number of sites with that health.", "health")

	siteHealth  = describe("site_health", "Always 1. A label names the site's health.", "site", "health")
	siteProblem = describe("site_problems", "The number of the site's problems of that kind.", "site", "kind")
	reportAge   = describe("site_report_age_seconds", "The time since the site's last report.", "site")

	memberCount      = describe("site_members", "The site's members.", "site")
	membersConnected = describe("site_members_connected", "The site's members that are connected.", "site")
	storeBytes       = describe("site_store_bytes", "The size of the site's largest store.", "site")
	freeBytes        = describe("site_free_bytes", "The free space of the member that has the least.", "site")
	memberLag        = describe("site_member_lag_entries", "The largest lag of a connected member.", "site")
	sourceLag        = describe("site_source_lag_messages", "The largest lag of a source or mirror.", "site")
	silentSubjects   = describe("site_silent_subjects", "The silent subjects of the site's streams.", "site")
	backupAge        = describe("site_backup_age_seconds", "The time since the site's last backup.", "site")
	archiveLag       = describe("site_archive_lag_seconds", "The largest lag of the site's archives.", "site")
	certificateLeft  = describe("site_certificate_remaining_seconds", "The time until the site's first certificate expires.", "site")
)

type collector func() *View

// Describe describes nothing, because the set of metrics depends on the sites.
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect omits the figures and problems of a silent site, which are out of date.
func (view collector) Collect(out chan<- prometheus.Metric) {
	gauge := func(desc *prometheus.Desc, value int64, labels ...string) {
		out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(value), labels...)
	}
	v := view()
	gauge(hubConnected, map[bool]int64{true: 1}[v.Connected])
	out <- prometheus.MustNewConstMetric(ignored, prometheus.CounterValue, float64(v.Ignored))
	for health, count := range v.Counts {
		gauge(siteCount, int64(count), string(health))
	}
	for i := range v.Sites {
		s := &v.Sites[i]
		gauge(siteHealth, 1, s.Name, string(s.Health))
		if !s.NeverReported {
			gauge(reportAge, s.ReportAgeSeconds, s.Name)
		}
		if s.Health == Silent {
			continue
		}
		kinds := map[string]int64{}
		for _, problem := range s.Problems {
			kinds[problem.Kind]++
		}
		for kind, count := range kinds {
			gauge(siteProblem, count, s.Name, kind)
		}
		if len(s.Members) == 0 {
			continue
		}
		for desc, value := range map[*prometheus.Desc]*int64{
			memberCount: new(int64(len(s.Members))), membersConnected: new(int64(s.connected())), storeBytes: &s.StoreBytes, freeBytes: &s.FreeBytes,
			memberLag: &s.MemberLag, sourceLag: &s.SourceLag, backupAge: s.BackupAgeSeconds, certificateLeft: s.CertificateSeconds,
			archiveLag: s.ArchiveLagSeconds, silentSubjects: &s.SilentSubjects,
		} {
			if value != nil {
				gauge(desc, *value, s.Name)
			}
		}
	}
}
