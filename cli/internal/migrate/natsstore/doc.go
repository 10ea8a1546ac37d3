// Package natsstore reads the store of a stopped nats-server, or backups in the format from before
// nats-server 2.15, as the source of a migration.
//
// It copies the streams of one account into a temporary directory, and opens the copy with the
// embedded server, which has no listener. The original is only read. The caller must call
// [Store.Close], which removes the copy.
package natsstore
