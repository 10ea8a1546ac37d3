// Package journal keeps the events of one member, and the samples behind its plots.
//
// The journal is evidence, and nothing depends on it. Readers get it from RAM. One goroutine derives events from the
// status, and another one reads and writes the file. Only Close waits for that file, and not for long.
//
// Every occurrence is in the journal for 30 days, as a line or in the count of a line. If the journal is full, only the
// kind with the most lines loses one. The file has at most 4 MiB, and gets at most 2 MB of writes a day.
//
//	journal.go  the API and the two goroutines
//	watch.go    which events follow from the status
//	shortage.go the refusals and the likely cause of a shortage
//	sites.go    the lines about the silent sites of a hub
//	subjects.go the events about silent subjects, and what a restart needs to know of them
//	book.go     the lines and samples in RAM: repetitions and limits
//	dates.go    the dates of moments, after the clock was set or the machine was paused
//	save.go     which records are written when
//	file.go     the file's place and its format
package journal
