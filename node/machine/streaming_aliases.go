package machine

import (
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/streaming"
)

// The state of NATS Streaming (internal/streaming), which callers only read, and its commands.
type (
	// StanRegistry has the clients, channels and subscriptions of one account.
	StanRegistry = streaming.Registry
	// StanClient is a registered connection.
	StanClient = streaming.Client
	// StanChannel is a named sequence of messages in a stream.
	StanChannel = streaming.Channel
	// StanGroup is a position in a channel, and the messages that wait for an ack.
	StanGroup = streaming.Group
	// StanSubscription is an open subscription.
	StanSubscription = streaming.Subscription
	// StanDeliveries are the messages that the leader has to send to subscriptions.
	StanDeliveries = streaming.Deliveries
	// StanRefusal says why a command changed nothing.
	StanRefusal = streaming.Refusal

	// StanConnect registers a client.
	StanConnect = command.StanConnect
	// StanOpen opens a channel.
	StanOpen = command.StanChannel
	// StanLimits are the limits of a channel's messages.
	StanLimits = command.StanLimits
	// StanSubscribe adds a subscription.
	StanSubscribe = command.StanSubscribe
	// StanStart says where a new subscription begins, by the protocol's numbers.
	StanStart = command.StanStart
	// StanLeave ends a subscription.
	StanLeave = command.StanLeave
	// StanAck acknowledges one message.
	StanAck = command.StanAck
	// StanBudget bounds the deliveries of one command.
	StanBudget = command.StanBudget
	// StanImport creates or replaces a closed durable.
	StanImport = command.StanImport
)

// The values of StanRefusal.
const (
	StanClientIDInUse        = streaming.ClientIDInUse
	StanConnIDInUse          = streaming.ConnIDInUse
	StanUnknownClient        = streaming.UnknownClient
	StanUnknownChannel       = streaming.UnknownChannel
	StanUnknownSubscription  = streaming.UnknownSubscription
	StanTooManyChannels      = streaming.TooManyChannels
	StanTooManySubscriptions = streaming.TooManySubscriptions
	StanOtherCase            = streaming.OtherCase
	StanUnfitStream          = streaming.UnfitStream
	StanDurableIsOpen        = streaming.DurableIsOpen
	StanBadPosition          = streaming.BadPosition
)

// StanObjectMemory bounds the bytes of a client, a channel or a subscription, without its texts.
const StanObjectMemory = max(streaming.ClientBytes, streaming.ChannelBytes, streaming.SubscriptionBytes)
