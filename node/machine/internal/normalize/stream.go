package normalize

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/schema"
	"holdfast/node/machine/internal/validate"
	"holdfast/node/machine/internal/wildcard"
)

// Stream returns a copy of a requested configuration with the defaults filled in, or the reason why
// it is invalid. It makes those checks of the NATS server's checkStreamCfg that depend on the
// request alone, in the same order. With pedantic set, it rejects values that it would correct.
func Stream(requested *server.StreamConfig, limits Limits, pedantic bool) (*server.StreamConfig, *server.ApiError) {
	if requested == nil {
		return nil, validate.InvalidStream("stream configuration invalid")
	}
	copied := *requested
	c := &copied
	c.Metadata = validate.SetLevel(requested.Metadata, validate.StreamLevel(requested))
	c.Subjects = slices.Clone(requested.Subjects)
	if requested.RePublish != nil {
		republish := *requested.RePublish
		c.RePublish = &republish
	}
	steps := []func() *server.ApiError{
		func() *server.ApiError { return checkStreamText(c) },
		func() *server.ApiError { return checkStreamPolicies(c) },
		func() *server.ApiError { return defaultStreamLimits(c, pedantic) },
		func() *server.ApiError { return defaultDuplicates(c, limits, pedantic) },
		func() *server.ApiError { return checkStreamFeatures(c, pedantic) },
		func() *server.ApiError { return checkStreamPersistence(c) },
		func() *server.ApiError { return checkMirror(c) },
		func() *server.ApiError { return checkSources(c) },
		func() *server.ApiError { return defaultSubjects(c) },
		func() *server.ApiError { return checkTransforms(c, pedantic) },
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return nil, err
		}
	}
	if c.Placement != nil && reflect.DeepEqual(c.Placement, &server.Placement{}) {
		c.Placement = nil
	}
	if c.Placement != nil && c.Placement.Preferred != "" {
		return nil, validate.InvalidStream("preferred server not permitted in placement")
	}
	return c, nil
}

func checkStreamText(c *server.StreamConfig) *server.ApiError {
	switch {
	case !validAssetName(c.Name):
		return validate.InvalidStream("stream name is required and can not contain '.', '*', '>', '\\', '/'")
	case len(c.Name) > server.JSMaxNameLen:
		return validate.InvalidStream("stream name is too long, maximum allowed is %d", server.JSMaxNameLen)
	case len(c.Description) > server.JSMaxDescriptionLen:
		return validate.InvalidStream("stream description is too long, maximum allowed is %d", server.JSMaxDescriptionLen)
	case metadataSize(c.Metadata) > server.JSMaxMetadataLen:
		return validate.InvalidStream("stream metadata exceeds maximum size of %d bytes", server.JSMaxMetadataLen)
	case longestDestination(c) > maxDestination:
		return validate.InvalidStream("the destination of a subject transform or a source is too long, maximum allowed is %d", maxDestination)
	}
	if err := losscause.Check(c.Metadata); err != nil {
		return validate.InvalidStream("%v", err)
	}
	if err := checkSubjects("the subjects of a stream", c.Subjects); err != nil {
		return err
	}
	return checkSubjects("the filters of a stream's sources", originFilters(c))
}

// origins returns a stream's sources and its mirror.
func origins(c *server.StreamConfig) []*server.StreamSource {
	return slices.DeleteFunc(append(slices.Clone(c.Sources), c.Mirror), func(s *server.StreamSource) bool { return s == nil })
}

// originFilters returns the filters of a stream's mirror and sources. An origin without a filter
// contributes an empty string.
func originFilters(c *server.StreamConfig) []string {
	var filters []string
	for _, source := range origins(c) {
		if len(source.SubjectTransforms) == 0 {
			filters = append(filters, source.FilterSubject)
		}
		for _, t := range source.SubjectTransforms {
			filters = append(filters, t.Source)
		}
	}
	return filters
}

// maxDestination bounds the destination of a transform in bytes, because a destination may repeat
// parts of each subject. It also bounds the subject to which an origin delivers, because the front
// end subscribes to that subject.
const maxDestination = 4096

func longestDestination(c *server.StreamConfig) int {
	longest := 0
	if c.SubjectTransform != nil {
		longest = len(c.SubjectTransform.Destination)
	}
	if c.RePublish != nil {
		longest = max(longest, len(c.RePublish.Destination))
	}
	for _, source := range origins(c) {
		if source.External != nil {
			longest = max(longest, len(source.External.DeliverPrefix))
		}
		if source.Consumer != nil {
			longest = max(longest, len(source.Consumer.DeliverSubject))
		}
		for _, transform := range source.SubjectTransforms {
			longest = max(longest, len(transform.Destination))
		}
	}
	return longest
}

func checkStreamPolicies(c *server.StreamConfig) *server.ApiError {
	if _, err := c.Retention.MarshalJSON(); err != nil {
		return validate.InvalidStream("invalid retention")
	}
	if _, err := c.Discard.MarshalJSON(); err != nil {
		return validate.InvalidStream("invalid discard policy")
	}
	if _, err := c.Compression.MarshalJSON(); err != nil {
		return validate.InvalidStream("invalid compression")
	}
	if c.Storage == 0 {
		c.Storage = server.FileStorage
	}
	if _, err := c.Storage.MarshalJSON(); err != nil {
		return validate.InvalidStream("invalid storage type")
	}
	if c.Replicas == 0 {
		c.Replicas = 1
	}
	if c.Replicas > schema.MaxReplicas {
		return validate.InvalidStream("maximum replicas is %d", schema.MaxReplicas)
	}
	if c.Replicas < 0 {
		return server.NewJSReplicasCountCannotBeNegativeError()
	}
	return nil
}

// defaultStreamLimits sets each unset limit to -1, which means unlimited.
func defaultStreamLimits(c *server.StreamConfig, pedantic bool) *server.ApiError {
	maxMsgSize, maxConsumers := int64(c.MaxMsgSize), int64(c.MaxConsumers)
	for _, limit := range []struct {
		name  string
		value *int64
	}{
		{"max_msgs", &c.MaxMsgs}, {"max_msgs_per_subject", &c.MaxMsgsPer}, {"max_bytes", &c.MaxBytes},
		{"max_msg_size", &maxMsgSize}, {"max_consumers", &maxConsumers},
	} {
		if pedantic && *limit.value < -1 {
			return server.NewJSPedanticError(fmt.Errorf("%s must be set to -1", limit.name))
		}
		if *limit.value <= 0 {
			*limit.value = -1
		}
	}
	c.MaxMsgSize, c.MaxConsumers = int32(maxMsgSize), int(maxConsumers)
	if err := validate.FirstSequence(c); err != nil {
		return err
	}
	if c.MaxAge < 0 {
		return validate.InvalidStream("max age can not be negative")
	}
	if c.MaxAge != 0 && c.MaxAge < 100*time.Millisecond {
		return validate.InvalidStream("max age needs to be >= 100ms")
	}
	return nil
}

func defaultDuplicates(c *server.StreamConfig, limits Limits, pedantic bool) *server.ApiError {
	if c.Duplicates == 0 && c.Mirror == nil && len(c.Sources) == 0 {
		window := time.Duration(server.StreamDefaultDuplicatesWindow)
		if limits.Duplicates > 0 && window > limits.Duplicates {
			if pedantic {
				return server.NewJSPedanticError(errors.New("duplicate window limits are higher than current limits"))
			}
			window = limits.Duplicates
		}
		if c.MaxAge != 0 && c.MaxAge < window {
			if pedantic {
				return server.NewJSPedanticError(errors.New("duplicate window cannot be bigger than max age"))
			}
			window = c.MaxAge
		}
		c.Duplicates = window
	}
	switch {
	case c.Duplicates < 0:
		return validate.InvalidStream("duplicates window can not be negative")
	case c.MaxAge != 0 && c.Duplicates > c.MaxAge:
		return validate.InvalidStream("duplicates window can not be larger then max age")
	case limits.Duplicates > 0 && c.Duplicates > limits.Duplicates:
		return validate.InvalidStream("duplicates window can not be larger then server limit of %v", limits.Duplicates)
	case c.Duplicates > 0 && c.Duplicates < 100*time.Millisecond:
		return validate.InvalidStream("duplicates window needs to be >= 100ms")
	case c.DenyPurge && c.AllowRollup:
		return validate.InvalidStream("roll-ups require the purge permission")
	}
	return nil
}

// checkStreamFeatures rejects features that exclude each other, and enables the options that a
// feature needs.
func checkStreamFeatures(c *server.StreamConfig, pedantic bool) *server.ApiError {
	if c.AllowMsgCounter {
		switch {
		case c.Discard == server.DiscardNew:
			return validate.InvalidStream("counter stream cannot use discard new")
		case c.AllowMsgTTL:
			return validate.InvalidStream("counter stream cannot use message TTLs")
		case c.AllowMsgSchedules:
			return validate.InvalidStream("counter stream cannot use message schedules")
		case c.Retention != server.LimitsPolicy:
			return validate.InvalidStream("counter stream can only use limits retention")
		}
	}
	if c.DiscardNewPer {
		if c.Discard != server.DiscardNew {
			return validate.InvalidStream("discard new per subject requires discard new policy to be set")
		}
		if c.MaxMsgsPer <= 0 {
			return validate.InvalidStream("discard new per subject requires max msgs per subject > 0")
		}
	}
	switch {
	case c.SubjectDeleteMarkerTTL < 0:
		return validate.InvalidStream("subject delete marker TTL must not be negative")
	case c.SubjectDeleteMarkerTTL == 0:
	case c.SubjectDeleteMarkerTTL < time.Second:
		return validate.InvalidStream("subject delete marker TTL must be at least 1 second")
	case pedantic && !c.AllowMsgTTL:
		return validate.InvalidStream("subject delete marker cannot be set if message TTLs are disabled")
	case pedantic && !c.AllowRollup:
		return validate.InvalidStream("subject delete marker cannot be set if roll-ups are disabled")
	default:
		c.AllowMsgTTL = true
		if !c.AllowRollup {
			c.AllowRollup, c.DenyPurge = true, false
		}
	}
	if c.AllowMsgSchedules {
		if c.Discard == server.DiscardNew {
			return validate.InvalidStream("message scheduling cannot use discard new")
		}
		if !c.AllowRollup {
			if pedantic {
				return validate.InvalidStream("message scheduling cannot be set if roll-ups are disabled")
			}
			c.AllowRollup, c.DenyPurge = true, false
		}
	}
	return nil
}

func checkStreamPersistence(c *server.StreamConfig) *server.ApiError {
	if c.PersistMode != server.AsyncPersistMode {
		return nil
	}
	switch {
	case c.Storage != server.FileStorage:
		return validate.InvalidStream("async persist mode is only supported on file storage")
	case c.Replicas > 1:
		return validate.InvalidStream("async persist mode is not supported on replicated streams")
	case c.AllowAtomicPublish:
		return validate.InvalidStream("async persist mode is not supported with atomic batch publish")
	}
	return nil
}

// defaultSubjects checks the stream's subjects. A stream without subjects, mirror and sources gets
// its name as its subject.
func defaultSubjects(c *server.StreamConfig) *server.ApiError {
	if len(c.Subjects) == 0 {
		if c.Mirror == nil && len(c.Sources) == 0 {
			c.Subjects = []string{c.Name}
		}
		return nil
	}
	others := wildcard.Related(c.Subjects, wildcard.Overlapping)
	for i, subject := range c.Subjects {
		if !server.IsValidSubject(subject) {
			return validate.InvalidStream("invalid subject")
		}
		if err := checkReservedSubject(c, subject); err != nil {
			return err
		}
		if other := others[i]; other >= 0 {
			return validate.InvalidStream("subject %q overlaps with %q", subject, c.Subjects[other])
		}
	}
	return nil
}

// checkReservedSubject rejects a subject that the server itself uses, unless the stream has NoAck.
func checkReservedSubject(c *server.StreamConfig, subject string) *server.ApiError {
	if subject == wildcard.AnyTail {
		if !c.NoAck {
			return validate.InvalidStream("capturing all subjects requires no-ack to be true")
		}
		if c.Replicas != 1 {
			return validate.InvalidStream("capturing all subjects requires replicas of 1")
		}
	}
	if c.NoAck {
		return nil
	}
	for _, namespace := range []string{"$JS.>", "$JSC.>", "$NRG.>"} {
		if server.SubjectsCollide(subject, namespace) && !wildcard.Covers("$JS.EVENT.>", subject) {
			return validate.InvalidStream("subjects that overlap with jetstream api require no-ack to be true")
		}
	}
	if server.SubjectsCollide(subject, "$SYS.>") && !wildcard.Covers("$SYS.ACCOUNT.>", subject) {
		return validate.InvalidStream("subjects that overlap with system api require no-ack to be true")
	}
	return nil
}

func checkTransforms(c *server.StreamConfig, pedantic bool) *server.ApiError {
	if t := c.SubjectTransform; t != nil {
		if t.Source != "" && !server.IsValidSubject(t.Source) {
			return server.NewJSStreamTransformInvalidSourceError(fmt.Errorf("%w %s", server.ErrBadSubject, t.Source))
		}
		if err := server.ValidateMapping(t.Source, t.Destination); err != nil {
			return server.NewJSStreamTransformInvalidDestinationError(err)
		}
	}
	r := c.RePublish
	if r == nil {
		return nil
	}
	if r.Source == "" {
		if pedantic {
			return server.NewJSPedanticError(errors.New("republish source can not be empty"))
		}
		r.Source = wildcard.AnyTail
	}
	if t := c.SubjectTransform; r.Destination == wildcard.AnyTail && r.Source == wildcard.AnyTail && t != nil && len(c.Subjects) == 1 && t.Source == c.Subjects[0] {
		if pedantic {
			return server.NewJSPedanticError(errors.New("implicit republish based on subject transform"))
		}
		r.Source, r.Destination = t.Destination, t.Destination
	}
	for _, subject := range c.Subjects {
		if server.SubjectsCollide(r.Destination, subject) {
			return validate.InvalidStream("stream configuration for republish destination forms a cycle")
		}
	}
	if _, err := server.NewSubjectTransform(r.Source, r.Destination); err != nil {
		return validate.InvalidStream("stream configuration for republish with transform from '%s' to '%s' not valid", r.Source, r.Destination)
	}
	return nil
}
