package httpapi

import (
	"cmp"
	"net/http"
	"time"

	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/httpapi/internal/readings"
	"holdfast/node/machine"
)

// openReadings begins the scan for a spreadsheet or a plot.
func openReadings(r *request) (*scan, readings.Fields, error) {
	fields, err := readings.ParseFields(r.query("fields"))
	if err != nil {
		return nil, nil, failf(http.StatusBadRequest, "%v", err)
	}
	which, err := r.selection()
	if err != nil {
		return nil, nil, err
	}
	s, err := openScan(r, which)
	return s, fields, err
}

// addAll passes all rows of a scan to add, and returns the first error of either.
func (s *scan) addAll(add func(*readings.Row) error) (refused error) {
	err := s.forward(s.first, s.last, func(row *readings.Row) bool {
		refused = add(row)
		return refused == nil
	})
	return cmp.Or(err, refused)
}

// exportMessages sends all selected rows as CSV. It reads the next slice only when the caller has taken the one before.
func exportMessages(r *request) (any, error) {
	decimal := cmp.Or(r.query("decimal"), "point")
	if decimal != "point" && decimal != "comma" {
		return nil, failf(http.StatusBadRequest, "decimal is %.100q, but must be point or comma", decimal)
	}
	s, fields, err := openReadings(r)
	if err != nil {
		return nil, err
	}
	s.mustBeWhole = true
	give, err := r.api.responses.take(r.holder, sliceBytes+r.MaxPayload())
	if err != nil {
		return nil, err
	}
	defer give()
	r.endTurn()
	file := &csvResponse{request: r}
	sheet := readings.NewSheet(file, fields, decimal == "comma")
	err = s.addAll(sheet.Add)
	if err == nil {
		err = sheet.Finish()
	}
	if err != nil && file.begun {
		sheet.Abandon(r.api.explain(err, false).Text)
		_ = http.NewResponseController(r.response).Flush() // it fails only if the caller has gone
		panic(http.ErrAbortHandler)                        // the status is sent, so only a short body can report the failure
	}
	return nil, err
}

// csvResponse sends the status with its first bytes, so that an early failure gets a status of its own.
type csvResponse struct {
	*request
	begun bool
}

func (c *csvResponse) Write(data []byte) (int, error) {
	if !c.begun {
		c.attach("text/csv; charset=utf-8", c.name("stream")+".csv")
		c.begun = true
	}
	c.extendDeadline()
	return c.response.Write(data)
}

func plotMessages(r *request) (any, error) {
	s, fields, err := openReadings(r)
	if err != nil {
		return nil, err
	}
	plotter := readings.NewPlotter(fields)
	err = s.addAll(plotter.Add)
	if err == readings.ErrTooManySeries {
		return nil, failf(http.StatusBadRequest, "%v", err)
	}
	millis := func(at time.Time) int64 { return max(0, at.UnixMilli()) }
	return plotter.Plot(readings.Span{From: millis(s.since), To: millis(s.until)}), err
}

// storedTopic names a stream that has messages of an MQTT topic.
type storedTopic struct {
	Stream  string `json:"stream"`
	Subject string `json:"subject"`
}

// listStreamsOfTopic lists those that the caller may read.
func listStreamsOfTopic(r *request) (any, error) {
	subject, err := natsmap.Subject(r.query("topic"))
	if err != nil {
		return nil, failf(http.StatusBadRequest, "%v; give a topic such as plant/a", err)
	}
	permissions := r.Permissions()
	streams, err := inspect(r, func(a *machine.Account) (names []string) {
		for _, s := range a.Streams() {
			if _, found := s.LastOfLiteral(subject); found && !s.ServesMQTT() && permissions.MayPublish(messageGetSubject(s.Name())) {
				names = append(names, s.Name())
			}
		}
		return names
	})
	if err != nil {
		return nil, err
	}
	return fill(r, page[string]{Items: streams}, func(r *request, stream string) (*storedTopic, error) {
		return &storedTopic{stream, subject}, authorizeRead(r, stream)
	})
}
