package stan

import (
	"fmt"

	"holdfast/node/machine"
)

// The errors of nats-streaming-server. Programs compare their words.
const (
	errClientIDInUse      = "stan: clientID already registered"
	errInvalidConnect     = "stan: invalid connection request"
	errInvalidClientID    = "stan: invalid clientID: only alphanumeric and `-` or `_` characters allowed"
	errReplaced           = "client has been replaced or is no longer registered"
	errInvalidPublish     = "stan: invalid publish request"
	errOtherChannel       = errInvalidPublish + ": its subject must end with the name of its channel"
	errInvalidSubscribe   = "stan: invalid subscription request"
	errMissingClientID    = "stan: clientID missing"
	errInvalidAckWait     = "stan: invalid ack wait time, should be >= 1s"
	errInvalidMaxInflight = "stan: invalid MaxInflight, should be >= 1"
	errInvalidStart       = "stan: invalid start position"
	errInvalidSubject     = "stan: invalid subject"
	errUnknownClient      = "stan: unknown clientID"
	errInvalidDurableName = "stan: durable name of a durable queue subscriber can't contain the character ':'"
	errDuplicateDurable   = "stan: duplicate durable registration"
	errTooManySubs        = "too many subscriptions per channel"
	errTooManyChannels    = "too many channels"
	errChannelDeleted     = "stan: channel is being deleted"
	errOtherCase          = "rejecting channel %q because channel %q alreay exists (different cases not allowed)"
	errInvalidUnsubscribe = "stan: invalid unsubscribe request"
	errUnknownChannel     = "stan: unknown channel"
	errInvalidSub         = "stan: invalid subscription"
	errInvalidClose       = "stan: invalid close request"
)

// The errors for conditions that nats-streaming-server does not have.
const (
	errNoDisk        = "stan: insufficient resources: the cluster's disks are full"
	errNoMemory      = "stan: insufficient resources: the cluster's memory is full"
	errBusy          = "stan: too many requests wait for the log; try again"
	errMigrating     = "stan: the channel is being migrated; try again when the migration has ended"
	errUnfitStream   = "stan: JetStream stream %q listens on the channel's subject, but a channel needs a stream with limits retention and no subject transform"
	errForeignStream = "stan: a JetStream stream has the subject of channel %[1]q; to let the channel use that stream, add [stan.channels.%[1]q] to the configuration of each node, and restart them"
	errBadPosition   = "stan: the positions of a durable must ascend and must not be beyond the channel's last message"
)

var refusals = [...]string{
	machine.StanClientIDInUse:        errClientIDInUse,
	machine.StanConnIDInUse:          errInvalidConnect,
	machine.StanUnknownClient:        errUnknownClient,
	machine.StanUnknownChannel:       errUnknownChannel,
	machine.StanUnknownSubscription:  errInvalidSub,
	machine.StanTooManyChannels:      errTooManyChannels,
	machine.StanTooManySubscriptions: errTooManySubs,
	machine.StanDurableIsOpen:        errDuplicateDurable,
	machine.StanBadPosition:          errBadPosition,
}

// errorOf returns the error of a command for a client, or "".
func errorOf(result *machine.Result) string {
	switch {
	case result.Err != nil:
		return "stan: " + result.Err.Description
	case result.Refusal == machine.StanUnfitStream:
		return fmt.Sprintf(errUnfitStream, result.Stream.Name())
	}
	return refusals[result.Refusal]
}
