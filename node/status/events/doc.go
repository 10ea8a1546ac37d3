// Package events describes what has happened to a site.
//
// Each member records its own events in its journal, and by its own clock. They are joined only when somebody looks.
//
//	event.go    an event, and a list of them
//	merge.go    selects events, and adds the lists of several members
//	join.go     when one line stands for the events of several members
//	follow.go   finds the new events in each list
//	public.go   the part of a list that anybody may see
//	text.go     the lines of `holdfast events`
package events
