package monitorclient

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/mqtt/mqttlog"
)

// RequestBridges carries out `holdfast bridges`.
func RequestBridges(w io.Writer, monitor string, r bridge.Request) error {
	status, err := fetchStatusFrom(monitor, previousLevel)
	switch {
	case err != nil:
		return err
	case r.Action == mqttlog.ResumeBridge && !confirmResume(status.Bridges, r):
		return ErrDeclined
	case r.Action != 0:
		return orderBridge(w, monitor, r)
	case r.Name != "":
		return printLetters(w, monitor, r)
	case r.AsJSON:
		return json.NewEncoder(w).Encode(append([]bridge.Status{}, status.Bridges...))
	}
	var lines []string
	for _, b := range status.Bridges {
		lines = append(lines, strings.Join(append([]string{b.String()}, b.Problems...), "\n  "))
	}
	if len(lines) == 0 {
		lines = []string{"there are no bridges"}
	} else if status.DetailsHidden != "" {
		lines = append(lines, status.DetailsHidden)
	}
	_, err = fmt.Fprintln(w, strings.Join(lines, "\n"))
	return err
}

// confirmResume asks only if the bridge could overwrite values of the far side.
func confirmResume(bridges []bridge.Status, r bridge.Request) bool {
	isAtRisk := slices.ContainsFunc(bridges, func(b bridge.Status) bool { return b.Name == r.Name && b.MayOverwrite })
	return !isAtRisk || r.Confirm == nil || r.Confirm("The bridge "+r.Name+" "+bridge.OverwriteRisk+".")
}

func printLetters(w io.Writer, monitor string, r bridge.Request) error {
	count, _, err := eachLetter(monitor, r.Name, func(l bridge.Letter) error {
		if r.AsJSON {
			return json.NewEncoder(w).Encode(l)
		}
		_, err := fmt.Fprintf(w, "%s  %q  %s  %d bytes  %.60q\n", l.Time.Format(time.RFC3339), l.Topic, l.Reason, len(l.Payload), l.Payload)
		return err
	})
	if err == nil && count == 0 && !r.AsJSON {
		_, err = fmt.Fprintln(w, "there are no dead letters")
	}
	return err
}

func eachLetter(monitor, name string, visit func(bridge.Letter) error) (count int, last uint64, err error) {
	for {
		raw, err := callMonitor(monitor, http.MethodGet, "/bridges/letters", url.Values{"name": {name}, "letter": {fmt.Sprint(last)}})
		var page []bridge.Letter
		if err == nil {
			err = json.Unmarshal(raw, &page)
		}
		if err != nil || len(page) == 0 {
			return count, last, err
		}
		for _, letter := range page {
			if err := visit(letter); err != nil {
				return count, last, err
			}
			count++
			last = letter.Number
		}
	}
}

func orderBridge(w io.Writer, monitor string, r bridge.Request) error {
	form := url.Values{"name": {r.Name}}
	if r.Action == mqttlog.DiscardLetters {
		count, last, err := eachLetter(monitor, r.Name, func(bridge.Letter) error { return nil })
		if err != nil {
			return err
		}
		if !r.Confirm(fmt.Sprintf("This deletes the dead letters of the bridge %s (%d). The far side never gets them.", r.Name, count)) {
			return ErrDeclined
		}
		form.Set("letter", fmt.Sprint(last))
	}
	if r.Action == mqttlog.DiscardRefused {
		risk := "This deletes the dead letters of the bridge " + r.Name + ", and all waiting messages of its refused topics and removed filters. " +
			"The far side never gets them."
		if !r.Confirm(risk) {
			return ErrDeclined
		}
	}
	outcome, err := callMonitor(monitor, http.MethodPost, "/bridges/"+bridge.Orders[r.Action].Word, form)
	if err == nil {
		_, err = w.Write(outcome)
	}
	return err
}
