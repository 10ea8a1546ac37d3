package normalize

import (
	"fmt"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/sources"
	"holdfast/node/machine/internal/validate"
	"holdfast/node/machine/internal/wildcard"
)

// checkMirror makes the checks of a mirror that need no other stream.
func checkMirror(c *server.StreamConfig) *server.ApiError {
	m := c.Mirror
	if m == nil {
		return nil
	}
	switch {
	case c.FirstSeq > 0:
		return server.NewJSMirrorWithFirstSeqError()
	case len(c.Subjects) > 0:
		return server.NewJSMirrorWithSubjectsError()
	case len(c.Sources) > 0:
		return server.NewJSMirrorWithSourcesError()
	case c.AllowMsgCounter:
		return server.NewJSMirrorWithCountersError()
	case c.AllowAtomicPublish:
		return server.NewJSMirrorWithAtomicPublishError()
	case c.AllowBatchPublish:
		return server.NewJSMirrorWithBatchPublishError()
	case c.AllowMsgSchedules:
		return server.NewJSMirrorWithMsgSchedulesError()
	case !validSourceConsumer(m):
		return server.NewJSMirrorDurableConsumerCfgInvalidError()
	case m.FilterSubject != "" && len(m.SubjectTransforms) != 0:
		return server.NewJSMirrorMultipleFiltersNotAllowedError()
	case c.SubjectDeleteMarkerTTL > 0:
		return validate.InvalidStream("subject delete markers forbidden on mirrors")
	}
	others := wildcard.Related(transformed(m), wildcard.Overlapping)
	for i, t := range m.SubjectTransforms {
		if t.Source != "" && !server.IsValidSubject(t.Source) {
			return server.NewJSMirrorInvalidSubjectFilterError(fmt.Errorf("%w %s", server.ErrBadSubject, t.Source))
		}
		if err := server.ValidateMapping(t.Source, t.Destination); err != nil {
			return server.NewJSMirrorInvalidTransformDestinationError(err)
		}
		if others[i] >= 0 {
			return server.NewJSMirrorOverlappingSubjectFiltersError()
		}
	}
	if m.External == nil && !validAssetName(m.Name) {
		return server.NewJSMirrorInvalidStreamNameError()
	}
	if m.External == nil && m.Name == c.Name {
		return validate.InvalidStream("detected cycle")
	}
	return checkExternal(m.External)
}

// checkSources makes the checks of sources that need no other stream.
func checkSources(c *server.StreamConfig) *server.ApiError {
	if len(c.Sources) > 0 && c.AllowMsgSchedules {
		return server.NewJSSourceWithMsgSchedulesError()
	}
	takesOwn := validate.CircularSources(c)
	seen := make(map[string]bool)
	consumers := make(map[string]bool)
	for i, source := range c.Sources {
		if source == nil || !validAssetName(source.Name) {
			return server.NewJSSourceInvalidStreamNameError()
		}
		if name := sources.Name(source); seen[name] {
			return server.NewJSSourceDuplicateDetectedError()
		} else {
			seen[name] = true
		}
		if err := checkSource(source); err != nil {
			return err
		}
		if source.Consumer != nil {
			name := source.Name + " " + externalPrefix(source) + " " + source.Consumer.Name
			if consumers[name] {
				return server.NewJSSourceDurableConsumerDuplicateDetectedError()
			}
			consumers[name] = true
		}
		if err := checkExternal(source.External); err != nil {
			return err
		}
		if source.External == nil && source.Name == c.Name && takesOwn[i] {
			return validate.InvalidStream("detected cycle")
		}
	}
	return nil
}

// CheckFilters rejects a new stream if its mirror or a source has a malformed filter. The NATS
// server accepts such a filter of a mirror for an existing stream.
func CheckFilters(c *server.StreamConfig) *server.ApiError {
	if m := c.Mirror; m != nil && invalidFilter(m) {
		return server.NewJSStreamCreateError(fmt.Errorf("subject filter '%s' for the mirror %w", m.FilterSubject, server.ErrBadSubject))
	}
	for _, source := range c.Sources {
		if invalidFilter(source) {
			return server.NewJSStreamCreateError(fmt.Errorf("subject filter '%s' for the source: %w", source.FilterSubject, server.ErrBadSubject))
		}
	}
	return nil
}

func invalidFilter(source *server.StreamSource) bool {
	return source.FilterSubject != "" && !server.IsValidSubject(source.FilterSubject)
}

func checkSource(source *server.StreamSource) *server.ApiError {
	if source.FilterSubject != "" && len(source.SubjectTransforms) != 0 {
		return server.NewJSSourceMultipleFiltersNotAllowedError()
	}
	if invalidFilter(source) {
		return server.NewJSSourceInvalidSubjectFilterError(fmt.Errorf("%w %s", server.ErrBadSubject, source.FilterSubject))
	}
	for _, t := range source.SubjectTransforms {
		if t.Source != "" && !server.IsValidSubject(t.Source) {
			return server.NewJSSourceInvalidSubjectFilterError(fmt.Errorf("%w %s", server.ErrBadSubject, t.Source))
		}
		if err := server.ValidateMapping(t.Source, t.Destination); err != nil {
			return server.NewJSSourceInvalidTransformDestinationError(err)
		}
	}
	if slices.Max(append(wildcard.Related(transformed(source), wildcard.Covered), -1)) >= 0 {
		return server.NewJSSourceOverlappingSubjectFiltersError()
	}
	if !validSourceConsumer(source) {
		return server.NewJSSourceDurableConsumerCfgInvalidError()
	}
	return nil
}

// transformed returns the source subjects of a source's transforms.
func transformed(source *server.StreamSource) []string {
	subjects := make([]string, len(source.SubjectTransforms))
	for i, t := range source.SubjectTransforms {
		subjects[i] = t.Source
	}
	return subjects
}

// validSourceConsumer checks the consumer that a source names, if any.
func validSourceConsumer(source *server.StreamSource) bool {
	consumer := source.Consumer
	if consumer == nil {
		return true
	}
	return validAssetName(consumer.Name) &&
		wildcard.IsLiteral(consumer.DeliverSubject) && server.IsValidSubject(consumer.DeliverSubject) &&
		source.OptStartSeq == 0 && source.OptStartTime == nil && source.FilterSubject == ""
}

func externalPrefix(source *server.StreamSource) string {
	if source.External == nil {
		return ""
	}
	return ":" + source.External.ApiPrefix
}

func checkExternal(external *server.ExternalStream) *server.ApiError {
	if external == nil {
		return nil
	}
	if prefix := external.DeliverPrefix; prefix != "" && !server.IsValidPublishSubject(prefix) {
		return server.NewJSStreamInvalidExternalDeliverySubjError(prefix)
	}
	prefix := external.ApiPrefix
	if prefix == "" {
		return nil
	}
	if !server.IsValidPublishSubject(prefix) {
		return validate.InvalidStream("stream external api prefix %q must be a valid subject without wildcards", prefix)
	}
	if server.SubjectsCollide(prefix, server.JSApiPrefix) {
		return server.NewJSStreamExternalApiOverlapError(prefix, server.JSApiPrefix)
	}
	return nil
}
