// Package recorder connects a running member with its record. Package record has the file and the rules.
//
//	recorder.go   tells the record which log the member serves, and whether that log is unused
//	consent.go    gives the record's objection to an empty founding to rule P13
//	older.go      keeps a sole member from opening a store that it has abandoned
//	next.go       asks the same rules about the next start, for `holdfast check` and a reload
//	users.go      remembers that logins have protected the member's data
//	watch.go      asks them from time to time, for the status
//
// The caller opens a [Recorder] before its member, calls Follow before each status, and calls Finish when its loop has ended.
package recorder
