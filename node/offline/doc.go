// Package offline works with stores that no node runs on. It verifies a store, lists its streams
// and exports its messages, also from a corrupt or quarantined store. Import publishes an export to a
// running cluster, through a client.
//
// Compact and Rename write a store anew, and Restore creates one from a backup. The other functions
// change no store.
package offline
