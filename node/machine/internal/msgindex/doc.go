// Package msgindex maps the sequences of one stream to the places of their messages in the log.
//
// An Index owns its blocks of packed columns, their pages in the checkpoint, the queue of message
// TTLs, and the chains that link the messages of a subject. It knows a subject only by its ID. The
// caller appends sequences in ascending order, with timestamps that do not fall.
package msgindex
