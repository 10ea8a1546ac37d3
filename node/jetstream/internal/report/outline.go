package report

import (
	"encoding/json"
	"io"
)

// outline writes a large JSON document in pieces. The document consists of objects with lists of
// objects, and each item is written by itself.
type outline struct {
	out    io.Writer // never fails
	levels []outlined
	err    error // of the first value that could not be encoded
}

// outlined is an open object. The innermost one holds the current list.
type outlined struct {
	list string // name of the open list; "" for none
	bare bool   // the object is empty so far
}

// begin opens an object with the fields of v, as the next item of a list of the current object. The
// document itself is in no list.
func (o *outline) begin(list string, v any) {
	o.next(list)
	body := o.encode(v)
	o.write(body[:len(body)-1])
	o.levels = append(o.levels, outlined{bare: len(body) == len("{}")})
}

// add appends a value to a list of the current object. The items of one list have to be added
// consecutively.
func (o *outline) add(list string, v any) {
	o.next(list)
	o.write(o.encode(v))
}

// end closes the current object, after it has added the fields of the object rest.
func (o *outline) end(rest any) {
	level := &o.levels[len(o.levels)-1]
	if level.list != "" {
		o.text("]")
	}
	if body := o.encode(rest); len(body) == len("{}") {
		o.text("}")
	} else {
		if !level.bare {
			o.text(",")
		}
		o.write(body[1:])
	}
	o.levels = o.levels[:len(o.levels)-1]
}

// next writes the punctuation before the next item of a list of the current object.
func (o *outline) next(list string) {
	if len(o.levels) == 0 {
		return
	}
	level := &o.levels[len(o.levels)-1]
	if level.list == list {
		o.text(",")
		return
	}
	if level.list != "" {
		o.text("]")
	}
	if !level.bare {
		o.text(",")
	}
	level.list, level.bare = list, false
	o.text(`"` + list + `":[`)
}

// encode returns the JSON of an object, or an empty object if encoding fails.
func (o *outline) encode(v any) []byte {
	body, err := json.Marshal(v)
	if err != nil {
		if o.err == nil {
			o.err = err
		}
		return []byte("{}")
	}
	return body
}

func (o *outline) write(b []byte) { _, _ = o.out.Write(b) }

func (o *outline) text(s string) { _, _ = io.WriteString(o.out, s) }
