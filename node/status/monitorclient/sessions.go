package monitorclient

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/url"

	"holdfast/node/status/nodestatus"
)

// PrintSessions prints the MQTT sessions of an account, or with the account "" of all. With a client ID, it prints
// that session in detail.
func PrintSessions(w io.Writer, monitor, account, clientID string, asJSON bool) error {
	form := url.Values{"account": {account}, "client": {clientID}}
	if clientID == "" {
		return printPage(w, monitor, "/sessions", form, asJSON, nodestatus.SessionTable)
	}
	return printPage(w, monitor, "/sessions/one", form, asJSON, func(s nodestatus.Session) string { return s.String() })
}

// FetchSessions returns the MQTT sessions of all accounts.
func FetchSessions(monitor string) (sessions []nodestatus.Session, err error) {
	raw, err := callMonitor(monitor, http.MethodGet, "/sessions", nil)
	if err == nil && json.Unmarshal(raw, &sessions) != nil {
		return nil, notAMonitor(monitor, "its response describes no sessions")
	}
	return sessions, err
}

func printPage[T any](w io.Writer, monitor, path string, form url.Values, asJSON bool, text func(T) string) error {
	raw, err := callMonitor(monitor, http.MethodGet, path, form)
	if err != nil {
		return err
	}
	var value T
	var out bytes.Buffer
	if json.Unmarshal(raw, &value) != nil {
		return notAMonitor(monitor, "its response describes no sessions")
	}
	if asJSON {
		_ = json.Indent(&out, raw, "", "  ") // it is valid
	} else {
		out.WriteString(text(value) + conversionNote(monitor))
	}
	_, err = out.WriteTo(w)
	return err
}

// conversionNote says that the sessions are incomplete, or returns "". A node that gives no status has nothing to add.
func conversionNote(monitor string) string {
	s, err := fetchStatus(monitor)
	if err != nil || s.MQTTConversion == "" {
		return ""
	}
	return "this is incomplete until a conversion has ended:\n" + nodestatus.ConversionText(s)
}

// RequestDeleteSession asks a node to delete an MQTT session, if confirm accepts the node's description of the effect.
// The account may be "" if only one has that client ID.
func RequestDeleteSession(w io.Writer, monitor, account, clientID string, confirm func(risk string) bool) error {
	return runCommand(w, monitor, "/sessions/delete", url.Values{"account": {account}, "client": {clientID}}, confirm)
}
