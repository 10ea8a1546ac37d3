// Package request holds a client's request while it waits, and decodes request bodies as nats-
// server does. The components for the API, direct reads and backups share it. It has no state.
package request
