package admission

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/schema"
)

// checkObject keeps a failed upload from replacing an object (ADR-20).
//
// A client sends the chunks to $O.BUCKET.C.NUID, and then the description to $O.BUCKET.M.NAME, without waiting for the acks.
// A full bucket refuses a large chunk, and still takes the small description. Nothing would then refer to the old chunks.
func (c *Checker) checkObject(message *command.Message, batch *AtomicBatch) *server.ApiError {
	if !strings.HasPrefix(c.config.Name, "OBJ_") || c.stream.Level() < feature.WholeObjects {
		return nil
	}
	tokens := bytes.SplitN(message.Subject, []byte("."), 4)
	isDescription := len(tokens) == 4 && string(tokens[0]) == "$O" && string(tokens[2]) == "M"
	if !isDescription || c.messages.LastOfLiteral(message.Subject) == 0 {
		return nil
	}
	info, err := schema.DecodeObjectInfo(message.Payload)
	if err != nil || info.Deleted || info.Options.Link != nil {
		return nil
	}
	stored := c.countMessages("$O."+string(tokens[1])+".C."+info.NUID, batch)
	if stored >= info.Chunks {
		return nil
	}
	return server.NewJSStreamStoreFailedError(fmt.Errorf(
		"the bucket has only %d of this object's %d chunks, so it keeps the old version; make space in the bucket or the store, and upload the object again",
		stored, info.Chunks))
}

// countMessages returns the number of messages on a subject, with those of an atomic batch.
func (c *Checker) countMessages(subject string, batch *AtomicBatch) (count uint64) {
	if id, known := c.messages.Subjects().ID(subject); known {
		count = uint64(c.messages.Subjects().Count(id))
	}
	if batch != nil {
		count += batch.subjects[subject].msgs
	}
	return count
}
