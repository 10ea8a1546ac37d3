package cli

import (
	"errors"
	"slices"

	"holdfast/internal/host/shell"
	"holdfast/internal/mqtt/natsmap"
)

// withTopics returns the subjects of a flag, and adds those for the topic filters of the flag's twin.
func withTopics(flag string, subjects, filters []string) ([]string, error) {
	if at := slices.IndexFunc(subjects, natsmap.HasTopicWildcard); at >= 0 {
		return nil, usagef("--%s takes NATS subjects, in which # and + are no wildcards; for MQTT topics, write --%[1]s-topics %s",
			flag, shell.Quote(subjects[at]))
	}
	for _, text := range filters {
		filter, err := natsmap.ParseFilter(text)
		if filter.Group != "" {
			err = errors.New("leave out $share and the group, because a right also covers shared subscriptions")
		}
		if err != nil {
			return nil, usagef("--%s-topics %s: %v", flag, shell.Quote(text), err)
		}
		for _, subject := range natsmap.Subscriptions(filter.Pattern) {
			if !slices.Contains(subjects, subject) {
				subjects = append(subjects, subject)
			}
		}
	}
	return subjects, nil
}
