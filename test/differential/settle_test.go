package differential

import (
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
)

// metaGroup is the Raft group in which a JetStream cluster keeps its streams and consumers.
const metaGroup = "_meta_"

// settler waits for JetStream, which responds before all its servers and consumers know of a change.
// Holdfast gets no such help.
type settler struct {
	servers []*server.Server
	probes  []probe // a single server needs none
}

// probe is a client of one account at one server.
type probe struct {
	nc      *nats.Conn
	account string
}

// newSettler connects to every server of a cluster as each of the users, or without a user if there are none.
// users gives the account of each user.
func newSettler(owner servers.Owner, all []*server.Server, users map[string]string) *settler {
	owner.Helper()
	st := &settler{servers: all}
	if len(all) == 1 {
		return st
	}
	if len(users) == 0 {
		users = map[string]string{"": server.DEFAULT_GLOBAL_ACCOUNT}
	}
	for _, s := range all {
		for user, account := range users {
			nc, err := nats.Connect(s.ClientURL(), nats.UserInfo(user, "p"), nats.NoReconnect(), nats.Timeout(servers.Timeout))
			must(owner, err)
			owner.Cleanup(nc.Close)
			st.probes = append(st.probes, probe{nc, account})
		}
	}
	return st
}

// awaitChanges returns when every server has applied the changes to streams and consumers that
// were committed before the call, and knows of the subscriptions that came with them.
func (st *settler) awaitChanges() error {
	var committed uint64
	for _, s := range st.servers {
		committed = max(committed, metaState(s).Committed)
	}
	err := await("every server applies the change", func() error {
		for _, s := range st.servers {
			if applied := metaState(s).Applied; applied < committed {
				return fmt.Errorf("%s has applied %d of %d", s.Name(), applied, committed)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return st.awaitSubscriptions()
}

// awaitResponses returns when a stream has handled the messages that the servers have received for it, and its
// responses are at the servers of their clients.
func (st *settler) awaitResponses(stream, group string) error {
	idle := func() error {
		for _, s := range st.servers {
			for name, queue := range *s.Ipqueuesz(&server.IpqueueszOptions{Filter: "stream '" + stream + "' "}) {
				return fmt.Errorf("%s of %s has %+v", name, s.Name(), queue)
			}
		}
		return nil
	}
	// A new subscription follows the account's messages on each route.
	return errors.Join(st.awaitSubscriptions(), await("the stream proposes its messages", idle),
		st.awaitGroup(group), await("the stream sends its responses", idle), st.awaitSubscriptions())
}

// awaitGroup returns when the leader of a stream's Raft group has applied all that it has proposed.
func (st *settler) awaitGroup(group string) error {
	const account = server.DEFAULT_GLOBAL_ACCOUNT
	return await("the stream applies its messages", func() error {
		for _, s := range st.servers {
			g := (*s.Raftz(&server.RaftzOptions{AccountFilter: account, GroupFilter: group}))[account][group]
			if g.State == server.Leader.String() && (g.IPQPropLen > 0 || g.Applied < g.PIndex) {
				return fmt.Errorf("%s has applied %d of %d", s.Name(), g.Applied, g.PIndex)
			}
		}
		return nil
	})
}

// awaitConsumers returns when all replicas of a stream have the messages that it has acknowledged, and its
// consumers have counted them. nats-server reports a message to its consumers after the PubAck, through a queue.
func (st *settler) awaitConsumers(stream string) error {
	return await("the replicas and consumers learn of the message", func() error {
		last := map[string]uint64{} // by account
		for _, s := range st.servers {
			// A stream is locked until its new message is in the queue, and this report waits for that lock.
			report, err := s.Jsz(&server.JSzOptions{Accounts: true, Streams: true})
			if err != nil {
				return err
			}
			for _, account := range report.AccountDetails {
				for _, replica := range account.Streams {
					if replica.Name != stream {
						continue
					}
					if other, seen := last[account.Id]; seen && other != replica.State.LastSeq {
						return fmt.Errorf("%s is at sequence %d, and another replica at %d", s.Name(), replica.State.LastSeq, other)
					}
					last[account.Id] = replica.State.LastSeq
				}
			}
			for name, queue := range *s.Ipqueuesz(&server.IpqueueszOptions{Filter: "stream '" + stream + "' obs"}) {
				return fmt.Errorf("%s of %s has %+v", name, s.Name(), queue)
			}
		}
		return nil
	})
}

func metaState(s *server.Server) server.RaftzGroup {
	return (*s.Raftz(&server.RaftzOptions{GroupFilter: metaGroup}))[s.SystemAccount().Name][metaGroup]
}

// awaitSubscriptions returns when every server knows of the subscriptions that any server had
// before the call. A route announces those of an account in order, so it waits for new ones.
func (st *settler) awaitSubscriptions() error {
	markers := make([]*nats.Subscription, len(st.probes))
	for i, p := range st.probes {
		var err error
		if markers[i], err = p.nc.SubscribeSync("marker." + rand.Text()); err != nil {
			return err
		}
		defer markers[i].Unsubscribe()
	}
	return await("every server knows of the subscriptions", func() error {
		for i, p := range st.probes {
			for _, s := range st.servers {
				account, err := s.LookupAccount(p.account)
				if err != nil {
					return err
				}
				if !account.SubscriptionInterest(markers[i].Subject) {
					return fmt.Errorf("%s lacks a subscription of account %s", s.Name(), p.account)
				}
			}
		}
		return nil
	})
}
