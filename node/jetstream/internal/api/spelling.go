package api

import (
	"errors"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/natsmap"
)

// checkSpelling refuses a new subject such as sensors/#, on which a stream would miss the messages that devices get
// acknowledged. A definition passes, because the checks of edits judge it, and an empty store must get its streams back.
func (a *Service) checkSpelling(r *call, config *server.StreamConfig) *server.ApiError {
	if r.definition != nil {
		return nil
	}
	s := a.Account.Stream(config.Name)
	for _, subject := range config.Subjects {
		mistake, isFound := natsmap.MistakeInStream(subject)
		if isFound && (s == nil || !slices.Contains(s.Config().Subjects, subject)) {
			return server.NewJSStreamInvalidConfigError(errors.New(mistake.String()))
		}
	}
	return nil
}
