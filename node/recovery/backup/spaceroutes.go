package backup

import (
	"io"
	"net/http"
	"net/url"
	"strconv"
)

// The command that writes a directory deletes backups for lack of space. The node helps it through two routes of its monitor.
const (
	// DevicePath responds with the device of the store's file system.
	DevicePath = Path + "/device"
	// DeletionPath takes a Deletion for the node's events.
	DeletionPath = Path + "/deletion"
)

// ServeDevice returns the handler for DevicePath.
func ServeDevice(device func() string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain")
		io.WriteString(w, device()) // a reader that has left needs no response
	})
}

// Route returns the route to which the deletion is posted.
func (d Deletion) Route() string {
	return DeletionPath + "?" + url.Values{"name": {d.Name}, "for_store": {strconv.FormatBool(d.IsForStore)}}.Encode()
}

// ServeDeletions returns the handler for DeletionPath.
func ServeDeletions(record func(Deletion)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !backupName.MatchString(r.FormValue("name")) {
			http.Error(w, "the parameter name is not the name of a backup", http.StatusBadRequest)
			return
		}
		record(Deletion{Name: r.FormValue("name"), IsForStore: r.FormValue("for_store") == "true"})
	})
}
