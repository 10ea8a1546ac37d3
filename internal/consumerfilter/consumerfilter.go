// Package consumerfilter reads the filters of a consumer, which the JetStream API keeps in one of two fields.
package consumerfilter

import "github.com/nats-io/nats-server/v2/server"

// Of returns the filter subjects. The list is empty if the consumer wants every message. It must not be changed.
func Of(config *server.ConsumerConfig) []string {
	if config.FilterSubject != "" {
		return []string{config.FilterSubject}
	}
	return config.FilterSubjects
}
