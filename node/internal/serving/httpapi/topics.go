package httpapi

import (
	"cmp"
	"errors"
	"net/http"

	"holdfast/node/internal/status/collect/topics"
)

// maxTopicPreviewBytes bounds a value in a list, so that a page has at most about maxPageBytes of them.
const maxTopicPreviewBytes = maxPageBytes / maxRows

const retainedMessages = "the retained messages"

// topicReader gives the caller the topics to which it may subscribe. No request to the NATS server checks that here, so a user
// whose permissions are not known sees none.
func topicReader(r *request) (topics.Reader, error) {
	reader := topics.Reader{Account: r.Account}
	if r.IsAdmin() {
		return reader, nil
	}
	permissions, known := r.KnownPermissions()
	if !known {
		return reader, failf(http.StatusForbidden, "the configuration does not have this user's permissions, so it sees no topics here; use an MQTT client")
	}
	reader.MayReceive = permissions.MayReceive
	return reader, nil
}

func explainTopics(err error) error {
	switch {
	case errors.Is(err, topics.ErrTopic):
		return failf(http.StatusBadRequest, "%v", err)
	case errors.Is(err, topics.ErrUnreadable):
		return failf(http.StatusServiceUnavailable, "%v", err)
	}
	return err
}

func listTopics(r *request) (any, error) {
	reader, badUser := topicReader(r)
	w, badWindow := r.window()
	preview, badPreview := r.preview()
	if err := errors.Join(badUser, badWindow, badPreview); err != nil {
		return nil, err
	}
	endTurn, err := r.api.listings.take(r, r.User)
	if err != nil {
		return nil, err
	}
	defer endTurn()
	page, err := r.api.Topics.List(topics.Query{
		Reader: reader, Prefix: r.query("prefix"), After: r.query("after"), Match: w.match, Limit: w.limit,
		PreviewBytes: min(preview, maxTopicPreviewBytes),
	})
	return struct {
		topics.Page
		Note string `json:"note,omitempty"`
	}{page, r.api.gatewayNote(retainedMessages)}, explainTopics(err)
}

func listUntaken(r *request) (any, error) {
	endTurn, err := r.api.listings.take(r, r.User)
	if err != nil {
		return nil, err
	}
	defer endTurn()
	return map[string]any{"items": r.api.Clients.Untaken(r, r.Account)}, nil
}

func getRetained(r *request) (any, error) {
	reader, badUser := topicReader(r)
	preview, badPreview := r.preview()
	if err := errors.Join(badUser, badPreview); err != nil {
		return nil, err
	}
	value, err := r.api.Topics.Get(reader, r.query("topic"), preview)
	if err == nil && value == nil {
		return nil, failf(http.StatusNotFound, "%s", cmp.Or(r.api.gatewayNote(retainedMessages), "the topic has no retained message that you may see"))
	}
	return value, explainTopics(err)
}

func clearRetained(r *request) (any, error) {
	value, err := r.api.Topics.Get(topics.Reader{Account: r.Account}, r.query("topic"), 0)
	switch {
	case errors.Is(err, topics.ErrUnreadable): // it can still be cleared
	case err != nil:
		return nil, explainTopics(err)
	case value == nil:
		return nil, failf(http.StatusNotFound, "%s", cmp.Or(r.api.gatewayNote(retainedMessages), "the topic has no retained message"))
	}
	return orderResult(r.api.ClearRetained(r, r.Account, r.query("topic")))
}
