package monitorclient

import (
	"encoding/json"
	"net/http"
	"net/url"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/stan/stanmap"
)

// JoinedChannels returns the channels of NATS Streaming that have no stream of their own at a node of the previous release.
func JoinedChannels(monitor string) ([]string, error) {
	var channels struct{ Names []string }
	var jetStream server.JSInfo
	everything := url.Values{"limit": {"1000000"}, "accounts": {"1"}, "streams": {"1"}, "config": {"1"}}
	for path, page := range map[string]any{"/streaming/channelsz": &channels, "/jsz": &jetStream} {
		raw, err := callMonitor(monitor, http.MethodGet, path, everything)
		if err != nil {
			return nil, err
		}
		if json.Unmarshal(raw, page) != nil {
			return nil, notAMonitor(monitor, "its response to "+path+" is not valid")
		}
	}
	hasStream := map[string]bool{}
	for _, account := range jetStream.AccountDetails {
		for _, stream := range account.Streams {
			if stream.Config != nil {
				hasStream[stream.Config.Metadata[stanmap.ChannelKey]] = true
			}
		}
	}
	return slices.DeleteFunc(channels.Names, func(name string) bool { return hasStream[name] }), nil
}
