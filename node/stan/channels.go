package stan

import (
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/stan/stanmap"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

const (
	// channelChecks is how many channels one tick inspects.
	channelChecks = 1024
	// rebindPause is the time between two attempts to give a stream to a channel that has lost its own.
	rebindPause = time.Second
)

// channels opens channels, applies the configured limits to them, and deletes the inactive ones.
type channels struct {
	*shared
	dispatcher *dispatcher

	states   map[*machine.StanChannel]*channelState
	list     []*channelState
	cursor   int                 // in list, of the next check
	opening  map[string]*opening // by name, until the command is applied
	expiring int                 // states that are
	last     *channelState       // that find returned last
}

type channelState struct {
	channel *machine.StanChannel
	// public and private are the subjects that its messages may have; see subjectIn.
	public, private []byte
	limits          stanmap.Limits
	// since is when this leader first saw the channel. Inactivity counts from then at the earliest,
	// so that the time in which the cluster was down deletes nothing.
	since      int64
	expiring   bool     // a command that may delete the channel is not applied yet
	isLimiting bool     // a command with new limits is not applied yet
	opened     *opening // the channel's last opening under this leader, or nil
	rebindAt   int64    // see rebindPause
}

// subjectIn returns the subject of the channel's messages in its stream. The configuration does not
// decide that, because it may have changed since the channel was opened.
func (s *channelState) subjectIn(stream *machine.Stream) []byte {
	if !s.channel.OwnsStream() {
		if s.channel.Filter == string(s.private) {
			return s.private
		}
		return s.public
	}
	for _, subject := range stream.Config().Subjects {
		if subject == string(s.private) {
			return s.private
		}
	}
	return s.public
}

// opening is the creation of a channel, or of its next stream.
type opening struct {
	done bool
	err  string // for clients; empty if the channel is open
}

func refused(text string) *opening { return &opening{done: true, err: text} }

// track begins to look after a channel.
func (c *channels) track(channel *machine.StanChannel) {
	c.dispatcher.want(channel)
	if c.states[channel] != nil {
		return
	}
	state := &channelState{channel: channel, limits: c.Settings.LimitsOf(channel.Name), since: c.Node.Now()}
	state.public, state.private = []byte(stanmap.Subject(channel.Name, false)), []byte(stanmap.Subject(channel.Name, true))
	c.states[channel] = state
	c.list = append(c.list, state)
	c.applyLimits(state)
}

// find returns a channel whose stream can take commands now, or nil.
func (c *channels) find(name []byte) *channelState {
	state := c.last
	if state == nil || state.channel.Name != string(name) || state.channel.Deleted() {
		state = c.states[c.registry.Channel(name)]
	}
	if state == nil || state.expiring || state.channel.Stream == 0 {
		return nil
	}
	c.last = state
	return state
}

// open proposes to open a channel that find does not return. The name must be valid.
func (c *channels) open(name string) *opening {
	if o := c.opening[name]; o != nil {
		return o
	}
	known := c.states[c.registry.Channel([]byte(name))]
	isNew := known == nil || known.expiring
	if isNew && c.isBarred(name) {
		return refused(fmt.Sprintf(errForeignStream, name))
	}
	limits := c.Settings.LimitsOf(name)
	command := machine.StanOpen{Name: name, Subject: stanmap.Subject(name, c.Settings.PrivateChannels), MaxChannels: c.Settings.MaxChannels, Limits: messageLimits(&limits)}
	if refusal := c.registry.Admit(&command); refusal != 0 && c.expiring == 0 {
		return refused(c.errorOf(name, &machine.Result{Refusal: refusal}))
	}
	config, err := machine.NormalizeStream(&server.StreamConfig{
		Name: stanmap.StreamName(name), Subjects: []string{command.Subject}, Metadata: map[string]string{stanmap.ChannelKey: name},
		MaxMsgs: limits.MaxMsgs, MaxBytes: limits.MaxBytes, MaxAge: limits.MaxAge,
	}, c.Limits, false)
	if err != nil {
		return refused("stan: " + err.Description)
	}
	c.batcher.MakeRoom(4*len(name) + 1024)
	if c.admission.FreeDisk() <= 0 {
		return refused(errNoDisk)
	}
	if !c.admission.For(frontend.Streams, nil).TakeMemory(machine.StanObjectMemory+machine.StreamMemory(config), frontend.ForGrowth) {
		return refused(errNoMemory)
	}
	o := &opening{}
	c.opening[name] = o
	c.batcher.Builder().StanOpen(&command, config)
	c.batcher.Wait(frontend.Waiter{Completion: frontend.OnApplied(func(result *machine.Result) {
		delete(c.opening, name)
		o.err = c.errorOf(name, result)
		// Right after its response, a client may send a plain message to the new stream at any member.
		// The JetStream front end gets each result first, so it has subscribed already.
		o.done = !c.requests.AfterSubscriptions(func() { o.done = true })
		if channel := c.registry.Channel([]byte(name)); channel != nil {
			c.track(channel)
			c.states[channel].opened = o
			if isNew && c.isBarred(name) { // the stream was ahead in the log
				o.err = fmt.Sprintf(errForeignStream, name)
				c.remove(c.states[channel], 0)
			}
		}
	})}, nil)
	return o
}

// isBarred reports whether a new channel would join a stream that NATS Streaming has not created, without the operator's consent.
// Permissions see only the subjects below _STAN, so any client could read and write that stream.
func (c *channels) isBarred(name string) bool {
	stream := c.account.Match([]byte(stanmap.Subject(name, c.Settings.PrivateChannels)))
	return stream != nil && stream.Config().Metadata[stanmap.ChannelKey] == "" && !c.Settings.Names(name)
}

func (c *channels) errorOf(name string, result *machine.Result) string {
	if result.Refusal != machine.StanOtherCase {
		return errorOf(result)
	}
	if other := c.registry.ChannelInAnyCase(name); other != nil {
		return fmt.Sprintf(errOtherCase, name, other.Name)
	}
	return errChannelDeleted
}

// restartInactivity counts the inactivity of all channels from now.
func (c *channels) restartInactivity(now int64) {
	for _, state := range c.list {
		state.since = now
	}
}

func (c *channels) tick(now int64) {
	for range min(channelChecks, len(c.list)) {
		c.cursor %= len(c.list)
		state := c.list[c.cursor]
		if state.channel.Deleted() {
			delete(c.states, state.channel)
			c.list = slices.Delete(c.list, c.cursor, c.cursor+1)
			continue
		}
		c.applyLimits(state)
		switch {
		case state.channel.Stream == 0:
			c.rebind(state, now)
		case state.limits.MaxInactivity > 0 && !state.expiring:
			c.expire(state, now)
		}
		c.cursor++
	}
}

// rebind gives the subscribers of a channel whose stream was deleted a stream that a JetStream client
// has created since.
func (c *channels) rebind(state *channelState, now int64) {
	subject := state.public
	if c.Settings.PrivateChannels {
		subject = state.private
	}
	if now >= state.rebindAt && c.account.Match(subject) != nil {
		state.rebindAt = now + int64(rebindPause)
		c.open(state.channel.Name)
	}
}

// expire proposes to delete a channel that is inactive. The machine checks that again, because a
// publish or a subscription may be ahead in the log.
func (c *channels) expire(state *channelState, now int64) {
	channel, limit := state.channel, state.limits.MaxInactivity
	if c.opening[channel.Name] != nil || state.opened != nil && !state.opened.done {
		return // a request waits for the channel
	}
	if since, idle := c.registry.IdleSince(channel); !idle || now-max(since, state.since) < int64(limit) {
		return
	}
	if !c.isBarred(channel.Name) { // its clients could not open it again
		c.remove(state, limit)
	}
}

// remove proposes to delete a channel if it has been idle for so long.
func (c *channels) remove(state *channelState, limit time.Duration) {
	channel := state.channel
	state.expiring = true
	c.expiring++
	c.batcher.MakeRoom(len(channel.Name) + frontend.CommandOverhead)
	c.batcher.Builder().StanExpire(channel.Name, limit)
	c.batcher.Wait(frontend.Waiter{Completion: frontend.OnApplied(func(*machine.Result) {
		state.expiring = false
		c.expiring--
		if channel.Deleted() && limit > 0 {
			c.Logger.Info("NATS Streaming channel deleted after inactivity", "channel", channel.Name, "max_inactivity", limit)
		}
	})}, nil)
}
