// Package difference says how two configurations of a site differ: in members, users, streams, buckets, consumers,
// sites, settings and certificates. It shows values as the files have them, and never a secret.
//
// It names every changed file that it cannot explain. So [Describe] returns no line only if all files are the same.
package difference
