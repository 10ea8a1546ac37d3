package machine

import (
	"errors"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/validate"
	"holdfast/node/machine/internal/wildcard"
)

// maxPrefixed bounds the pairs of a delivery prefix and a subject that checkOrigins compares.
const maxPrefixed = 100_000

// CheckOrigins makes the checks of a stream's mirror and sources that need the
// account's other streams, and lets a mirror inherit direct reads, in the order
// of the NATS server's checkStreamCfg. With pedantic set, it rejects a mismatch instead.
func (a *Account) CheckOrigins(config *server.StreamConfig, pedantic bool) *server.ApiError {
	return a.checkOrigins(config, pedantic, command.Version)
}

// checkOrigins is CheckOrigins by the rules of a batch version.
func (a *Account) checkOrigins(config *server.StreamConfig, pedantic bool, version byte) *server.ApiError {
	collide := wildcard.Collide
	if version == 1 {
		collide = wildcard.CollideV1
	}
	var subjects, prefixes []string
	seen := make(map[string]bool) // of those that several sources share
	if mirror := config.Mirror; mirror != nil {
		if mirror.External != nil {
			prefixes = append(prefixes, mirror.External.DeliverPrefix)
		} else if origin := a.streams[mirror.Name]; origin != nil {
			subjects = append(subjects, origin.config.Subjects...)
			if tooSmall(config.MaxMsgSize, origin.config.MaxMsgSize) {
				return server.NewJSMirrorMaxMessageSizeTooBigError()
			}
			if pedantic && config.MirrorDirect != origin.config.AllowDirect {
				return server.NewJSPedanticError(errors.New("origin stream has direct get set, mirror has it disabled"))
			}
			config.MirrorDirect = origin.config.AllowDirect
		}
	}
	for _, source := range config.Sources {
		if source == nil {
			continue
		}
		if source.External != nil {
			if prefix := source.External.DeliverPrefix; prefix != "" && !seen["."+prefix] {
				seen["."+prefix] = true
				prefixes = append(prefixes, prefix)
			}
		} else if origin := a.streams[source.Name]; origin != nil && !seen[source.Name] {
			seen[source.Name] = true
			subjects = append(subjects, origin.config.Subjects...)
			if tooSmall(config.MaxMsgSize, origin.config.MaxMsgSize) {
				return server.NewJSSourceMaxMessageSizeTooBigError()
			}
		}
	}
	if len(prefixes)*len(subjects) > maxPrefixed {
		return validate.InvalidStream("the sources have too many delivery prefixes, and their streams too many subjects")
	}
	for _, prefix := range prefixes {
		for _, subject := range subjects {
			if prefix != "" && collide(subject, prefix+"."+subject) {
				return server.NewJSStreamExternalDelPrefixOverlapsError(prefix, subject)
			}
		}
	}
	return a.checkCycle(config)
}

// tooSmall reports whether a size limit rejects messages that the other limit accepts.
func tooSmall(limit, other int32) bool { return limit > 0 && other > 0 && limit < other }

// checkCycle refuses a stream that would get its own messages back.
func (a *Account) checkCycle(config *server.StreamConfig) *server.ApiError {
	cycle := server.NewJSStreamInvalidConfigError(errors.New("detected cycle"))
	visited := make(map[string]bool)
	for visit := []*Stream{{config: config}}; len(visit) > 0; visit = visit[1:] {
		s, c := visit[0], visit[0].config
		if visited[c.Name] {
			continue // several sources lead to it
		}
		visited[c.Name] = true
		if s.circular == nil {
			s.circular = validate.CircularSources(c)
		}
		for i, source := range c.Sources {
			switch {
			case source == nil || source.External != nil:
			case visited[source.Name]:
				if s.circular[i] {
					return cycle
				}
			case a.streams[source.Name] != nil:
				visit = append(visit, a.streams[source.Name])
			}
		}
		if m := c.Mirror; m != nil && m.External == nil {
			if visited[m.Name] {
				return cycle
			}
			if origin := a.streams[m.Name]; origin != nil {
				visit = append(visit, origin)
			}
		}
	}
	return nil
}
