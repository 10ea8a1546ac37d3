package cli

import (
	"errors"
	"slices"
	"strings"

	"holdfast/internal/host/shell"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/config"
)

// withTopics returns the subjects of a flag, and adds those for the topic filters of the flag's twin.
func withTopics(flag string, subjects, filters []string) ([]string, error) {
	if at := slices.IndexFunc(subjects, natsmap.HasTopicWildcard); at >= 0 {
		return nil, usagef("--%s takes NATS subjects, in which # and + are no wildcards; for MQTT topics, write --%[1]s-topics %s",
			flag, shell.Quote(subjects[at]))
	}
	for _, subject := range subjects {
		if mistake, isFound := natsmap.MistakeInRight(subject); isFound {
			return nil, usagef("--%s: %v", flag, mistake)
		}
	}
	for _, text := range filters {
		if mistake, isFound := natsmap.MistakeInFilter(text); isFound {
			return nil, usagef("--%s-topics: %v", flag, mistake)
		}
		if strings.Contains(text, "%c") {
			return nil, usagef("--%s-topics %s: a user's rights cannot depend on the client ID; write %%u for the user's name", flag, shell.Quote(text))
		}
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

// checkWildTopics refuses in the words of the flags what the check of the table would refuse in the words of NATS.
func checkWildTopics(u *config.User, publish, subscribe []string) error {
	const format = "--%s-topics %s begins with a wildcard, which would also open all streams and buckets to this user; " +
		"name the first levels, as in 'sensors/#,commands/#', or grant that access too with %s"
	const everything = "--read '*' --consume '*/*' --write-buckets '*'"
	isWild := func(filter string) bool { return filter == "#" || strings.HasPrefix(filter, "+") }
	wildPublish, wildSubscribe := slices.IndexFunc(publish, isWild), slices.IndexFunc(subscribe, isWild)
	readsAll := slices.Contains(u.Read, "*")
	usesAll := readsAll && slices.Contains(u.Consume, "*/*") && slices.Contains(u.WriteBuckets, "*")
	usesSome := wildSubscribe >= 0 || len(slices.Concat(u.Consume, u.Read, u.ReadBuckets, u.WriteBuckets)) > 0
	switch {
	case u.Admin: // the check of the table refuses any further right
	case wildPublish >= 0 && usesSome && !usesAll:
		return usagef(format, "publish", shell.Quote(publish[wildPublish]), everything)
	case wildSubscribe >= 0 && !readsAll:
		return usagef(format, "subscribe", shell.Quote(subscribe[wildSubscribe]), "--read '*'")
	}
	return nil
}
