package fleet

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/sites/sitelink"
)

// The hub enforces a site's bytes a day, so only the hub can say that a site waits. The info of the collecting stream
// has that as the error of a source.

// sitesAtLimit returns the limits in bytes of the sites that have reached them, by site. It takes the metadata of the
// stream of reports. It leaves out a stream that does not respond, because the reports are of use without its limits.
func (h *Hub) sitesAtLimit(ctx context.Context, metadata map[string]string) map[string]int64 {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	limits := map[string]int64{}
	for name := range strings.FieldsSeq(metadata[sitelink.LimitedKey]) {
		var response server.JSApiStreamInfoResponse // the types of nats.go lack the error
		m, err := h.conn.RequestWithContext(ctx, fmt.Sprintf(server.JSApiStreamInfoT, name), nil)
		if err == nil {
			err = json.Unmarshal(m.Data, &response)
		}
		if err == nil && response.StreamInfo != nil { // a deleted stream makes no site wait
			addSitesAtLimit(limits, response.StreamInfo)
		}
	}
	return limits
}

func addSitesAtLimit(limits map[string]int64, info *server.StreamInfo) {
	for _, source := range info.Sources {
		if source != nil && source.Error != nil && strings.HasSuffix(source.Error.Description, sitelink.AtLimit) {
			site := source.External.Domain()
			limits[site] = sitelink.DailyLimit(info.Config.Metadata, site)
		}
	}
}
