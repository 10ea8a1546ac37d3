// Package sitelink has the names, subjects and permissions by which a hub and an invited site work together. Both
// ends derive them from the site's name, and a hub that is nats-server gets them as text. The package keeps no state.
//
// Each copy uses a consumer that its origin declares. The other end can only reset that consumer and respond to its
// flow control. So a site cannot choose a filter or a deliver subject at the hub.
//
//	                 hub to site north          site north to hub
//	consumer         to-north                   from-north
//	deliveries       $JS.M.north.STREAM         $JS.S.north.STREAM
//	responses        $JSC.R.north.…             $JSC.R.HUB.*.STREAM.from-north.*
//	tunnels          $JS.north.API.TUNNEL.…     $JS.north.API.TUNNEL.OUT.*
//
// Every subject that a site may use contains its name, except for the request that lists a bucket. These names
// are an interface between releases, because hubs and sites are upgraded separately.
package sitelink
