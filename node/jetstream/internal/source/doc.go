// Package source fetches the messages of mirrors and of streams with sources. Each origin has one
// fetcher. The fetcher reads a stream of the same account directly (local.go), or uses a consumer
// that it requests from the origin's JetStream API (remote.go and receive.go). identity.go decides
// how a fetcher continues when its origin was recreated or restored, and gap.go reports the messages
// that it can no longer get. skipped.go counts those that it passes over, and progress.go notices that it
// stands still. A mirror that follows deletes also has a pruner (pruner.go). site.go has the
// rules by which a hub collects from an invited site. The mirror of such a site goes on after a restore of the hub
// (shift.go and outdated.go), and repeats no command after a restore of the site (hold.go).
// After such a restore, a Holdfast hub resumes within 20 s. A hub of nats-server can take 190 s.
//
// The survivor of an origin that has lost its majority may have messages that were never committed. Holdfast notices them by
// comparing the copy's last message with the survivor's message of that sequence. A copy can skip them if the survivor has removed
// that message, or if the copy is in nats-server.
//
// A [Set] owns the fetchers and their subscriptions. The position of each fetcher is part of the
// replicated stream, so the next leader continues from it.
//
// The caller calls Start when the node starts to lead, and Stop before it stops. In between it
// reports changes of streams with FollowStream and OriginStored, offers arriving messages to Handle
// and outgoing messages to Intercept, and calls Flush after each round, and Tick. All calls come
// from the front end's goroutine.
package source
