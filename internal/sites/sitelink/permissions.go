package sitelink

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/sites/sitereport"
)

// Permissions returns what the hub allows a site. The hub enforces them itself, whatever server the site runs.
func Permissions(hubDomain, site string, copies []Copy) *server.Permissions {
	publish := []string{sitereport.DefaultPrefix + "." + site + ".*", InboxPrefix(site) + ".>", TunnelOf(site).ToHub("*")}
	subscribe := []string{apiOf(site) + ".>", "$JSC.R." + site + ".>"}
	allowRequest := func(request string) { // the hub checks a request both with and without its domain
		publish = append(publish, apiOf(hubDomain)+"."+request, "$JS.API."+request)
	}
	for _, c := range copies {
		consumer := c.Stream + "." + c.consumerName()
		flowControl := []string{"$JS.FC." + consumer + ".>", "$JS.FC.*.*." + consumer + ".>"} // without and with js_ack_fc_v2
		if c.Direction == ToHub {
			publish = append(publish, c.deliverSubject(), "$JSC.R."+hubDomain+".*."+consumer+".*")
			subscribe = append(subscribe, flowControl...)
			continue
		}
		subscribe = append(subscribe, c.deliverSubject())
		publish = append(publish, flowControl...)
		allowRequest("CONSUMER.RESET." + consumer)
		if c.FollowsDeletes() {
			allowRequest("STREAM.INFO." + c.Stream)
		}
	}
	return &server.Permissions{Publish: &server.SubjectPermission{Allow: publish}, Subscribe: &server.SubjectPermission{Allow: subscribe}}
}
