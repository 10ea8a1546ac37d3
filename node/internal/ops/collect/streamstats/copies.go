package streamstats

import (
	"time"

	"holdfast/internal/sitelink"
	"holdfast/node/internal/ops/findings"
	"holdfast/node/machine"
)

// siteUses returns what a stream has collected today from the sites that have a daily limit.
func (s *Sampler) siteUses(stream *machine.Stream) (uses []findings.SiteUse) {
	config := stream.Config()
	for _, source := range config.Sources {
		link, invited := sitelink.CopyOfSource(source)
		limit := sitelink.DailyLimit(config.Metadata, link.Site)
		if !invited || limit == 0 {
			continue
		}
		now, _ := s.clock()
		bytes, end := stream.CopiedToday(machine.SourceName(source), now)
		uses = append(uses, findings.SiteUse{Account: accountName(stream), Site: link.Site, Bytes: int64(bytes), Limit: limit, Left: time.Duration(end - now)})
	}
	return uses
}
