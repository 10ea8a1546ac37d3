package wire

// Control messages are empty messages whose first header line is a status. The words are those of
// nats-server, because clients compare them.
const (
	StatusEmptyRequest     = "NATS/1.0 408 Empty Request\r\n\r\n"
	StatusMalformedRequest = "NATS/1.0 408 Malformed Request\r\n\r\n"
	StatusBadRequest       = "NATS/1.0 408 Bad Request\r\n\r\n"
	StatusRequestsPending  = "NATS/1.0 408 Requests Pending\r\n\r\n"
	StatusNotFound         = "NATS/1.0 404 Message Not Found\r\n\r\n"
	StatusNoResults        = "NATS/1.0 404 No Results\r\n\r\n"
	StatusTooManyResults   = "NATS/1.0 413 Too Many Results\r\n\r\n"
	StatusNoMessages       = "NATS/1.0 404 No Messages\r\n\r\n"
	StatusPushBased        = "NATS/1.0 409 Consumer is push based\r\n\r\n"
	StatusMaxWaiting       = "NATS/1.0 409 Exceeded MaxWaiting\r\n\r\n"
	StatusConsumerDeleted  = "NATS/1.0 409 Consumer Deleted\r\n\r\n"
	StatusRequiredLevel    = "NATS/1.0 412 Required Api Level\r\n\r\n"
	StatusPinMismatch      = "NATS/1.0 423 Nats-Pin-Id mismatch\r\n\r\n"
	StatusTooManyRequests  = "NATS/1.0 429 Too Many Requests\r\n\r\n"
	StatusFlowControl      = "NATS/1.0 100 FlowControl Request\r\n\r\n"
	StatusNoResponders     = "NATS/1.0 503\r\n\r\n"
	// StatusUnreadable says that the message exists and other nodes can read it. Clients take any 503
	// as "no responders", and conclude nothing about the message.
	StatusUnreadable = "NATS/1.0 503 Message Unreadable\r\n\r\n"
	// StatusTryAgain ends a direct read that cannot wait. The bus would hold back StatusTooManyRequests until it is idle.
	StatusTryAgain = "NATS/1.0 429 Busy, Try Again\r\n\r\n"

	// The following statuses are followed by the pending counts of a pull request.
	StatusTimeout          = "NATS/1.0 408 Request Timeout\r\n"
	StatusTooLarge         = "NATS/1.0 409 Message Size Exceeds MaxBytes\r\n"
	StatusBatchCompleted   = "NATS/1.0 409 Batch Completed\r\n"
	StatusWrongPin         = "NATS/1.0 423 Nats-Wrong-Pin-Id\r\n"
	StatusLeadershipChange = "NATS/1.0 409 Leadership Change\r\n"
	StatusShutdown         = "NATS/1.0 409 Server Shutdown\r\n"

	// StatusHeartbeat is followed by the last sequences of the consumer.
	StatusHeartbeat = "NATS/1.0 100 Idle Heartbeat\r\n"
)
