package readers

import (
	"cmp"
	"maps"
	"slices"

	"holdfast/node/machine"
)

// Reader is what every member knows of a reader.
type Reader struct {
	id     machine.Incarnation // random; the leader draws it
	host   string
	stream machine.Incarnation
	name   string
	memory int64 // bytes
	push   bool
	// inbox is the deliver subject, or the reply subject of the last pull request.
	inbox string

	announced bool              // the host has confirmed that it has opened the reader
	cursor    *machine.Consumer // nil unless this member hosts the reader now
	changed   bool              // the reader is in mail.changed
}

// Name is the consumer's name.
func (r *Reader) Name() string { return r.name }

// Memory returns the bytes that the reader counts in the memory budget.
func (r *Reader) Memory() int64 { return r.memory }

// directory holds the readers of all members. A reader that the leader has deleted is no longer listed under
// its name. But it stays known until its host reports the end, so that a late announcement cannot bring it back.
type directory struct {
	hosts map[string]map[machine.Incarnation]*Reader
	// streams lists the readers by stream and name. A name has several readers only while announcements of different
	// hosts cross. The last one counts.
	streams map[machine.Incarnation]map[string][]*Reader
	charge  func(stream machine.Incarnation, count, bytes int64)
}

func newDirectory(charge func(stream machine.Incarnation, count, bytes int64)) directory {
	return directory{
		hosts:   make(map[string]map[machine.Incarnation]*Reader),
		streams: make(map[machine.Incarnation]map[string][]*Reader),
		charge:  charge,
	}
}

func (d *directory) add(r *Reader) {
	if d.hosts[r.host] == nil {
		d.hosts[r.host] = make(map[machine.Incarnation]*Reader)
	}
	d.hosts[r.host][r.id] = r
	if d.streams[r.stream] == nil {
		d.streams[r.stream] = make(map[string][]*Reader)
	}
	names := d.streams[r.stream]
	names[r.name] = append(names[r.name], r)
	d.charge(r.stream, 1, r.memory)
}

func (d *directory) resize(r *Reader, memory int64) {
	d.charge(r.stream, 0, memory-r.memory)
	r.memory = memory
}

// unlist frees a reader's name.
func (d *directory) unlist(r *Reader) {
	names := d.streams[r.stream]
	rest := slices.DeleteFunc(names[r.name], func(other *Reader) bool { return other == r })
	if len(rest) > 0 {
		names[r.name] = rest
		return
	}
	delete(names, r.name)
	if len(names) == 0 {
		delete(d.streams, r.stream)
	}
}

// remove forgets a reader, unless it is forgotten already.
func (d *directory) remove(r *Reader) {
	hosted := d.hosts[r.host]
	if hosted[r.id] != r {
		return
	}
	d.unlist(r)
	delete(hosted, r.id)
	if len(hosted) == 0 {
		delete(d.hosts, r.host)
	}
	d.charge(r.stream, -1, -r.memory)
}

func (d *directory) hostedBy(host string) map[machine.Incarnation]*Reader { return d.hosts[host] }

// sortedOf returns the readers of a host in an order that does not depend on the map.
func (d *directory) sortedOf(host string) []*Reader {
	return slices.SortedFunc(maps.Values(d.hosts[host]), compareReaders)
}

func compareReaders(a, b *Reader) int { return cmp.Compare(a.id, b.id) }

func (d *directory) find(stream machine.Incarnation, name string) *Reader {
	named := d.streams[stream][name]
	if len(named) == 0 {
		return nil
	}
	return named[len(named)-1]
}

func (d *directory) list(stream machine.Incarnation) (readers []*Reader) {
	for _, name := range slices.Sorted(maps.Keys(d.streams[stream])) {
		readers = append(readers, d.find(stream, name))
	}
	return readers
}
