// Package stanmap says how NATS Streaming maps to Holdfast: the stream, the subject and the header
// of a channel's messages, the settings of the front end, and the request that imports a durable.
// The configuration, the front end and the migration share it. It has no state.
package stanmap
