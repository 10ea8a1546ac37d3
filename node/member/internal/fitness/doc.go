// Package fitness ranks the members by how well each would lead, and makes a leader give way to a
// member that ranks higher.
//
// All reasons for a handoff are steps of one order; see handicap. A leader gives way only to a member
// that is strictly better in this order, and every member ranks the others by their own reports. So no
// handoff undoes another while the reports stay the same, and a cluster of n members makes at most n-1.
//
// A session has one [Ranking]. The session ticks it, and passes it frames and links.
package fitness
