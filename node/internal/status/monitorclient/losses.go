package monitorclient

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"holdfast/node/internal/status/nodestatus"
)

func fetchLosses(monitor string) (*nodestatus.Losses, error) {
	if _, err := fetchStatusFrom(monitor, previousLevel); err != nil {
		return nil, err
	}
	raw, err := callMonitor(monitor, http.MethodGet, "/losses", nil)
	if err != nil {
		return nil, err
	}
	var losses nodestatus.Losses
	if json.Unmarshal(raw, &losses) != nil {
		return nil, notAMonitor(monitor, "its response is not a list of losses")
	}
	return &losses, nil
}

// PrintLosses asks a node's monitor for the declared losses, and prints them.
func PrintLosses(w io.Writer, monitor string) error {
	losses, err := fetchLosses(monitor)
	if err == nil {
		_, err = io.WriteString(w, losses.String())
	}
	return err
}

// RequestClearLosses ends the alarm about the losses that confirm has seen and accepted.
func RequestClearLosses(w io.Writer, monitor string, confirm func(risk string) bool) error {
	losses, err := fetchLosses(monitor)
	if err != nil {
		return err
	}
	losses.Untaken = nil // the order does not clear them
	response := []byte(losses.String())
	if losses.Latest() != 0 {
		losses.Skips, losses.MoreSkips = nil, 0 // nor these
		if !confirm(losses.String() + "The alarm will end on all members, and the cluster will forget this list.") {
			return ErrDeclined
		}
		if response, err = callMonitor(monitor, http.MethodPost, "/losses/clear", url.Values{"index": {strconv.FormatUint(losses.Latest(), 10)}}); err != nil {
			return err
		}
	}
	_, err = w.Write(response)
	return err
}

// RequestGiveUp has the messages declared lost whose repair waits for the named members, if confirm accepts
// the node's description of the effect and the risk.
func RequestGiveUp(w io.Writer, monitor, without string, confirm func(risk string) bool) error {
	if _, err := fetchStatusFrom(monitor, previousLevel); err != nil {
		return err
	}
	return runCommand(w, monitor, "/losses/give-up", url.Values{"without": {without}}, confirm)
}
