// Package subjecttable interns the subjects of one stream, and finds those that a filter covers.
//
// A Table owns the IDs of the subjects, their counts and sequence bounds, and their pages in the
// checkpoint. The caller reports every message that it stores or removes, and releases a subject
// when its last message is gone. The table then reuses the ID.
package subjecttable
