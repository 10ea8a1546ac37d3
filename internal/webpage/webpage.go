// Package webpage holds and serves the files of the status page, the fleet page and the console.
//
// The pages are plain HTML, CSS and JavaScript without a build step. They load nothing from elsewhere,
// and use relative addresses, so they also work behind a proxy. Their scripts set only text, never
// markup. The Content-Security-Policy enforces that: it allows no inline code, and no Trusted Types
// policy that could turn a string into HTML.
//
// `make scripts` checks the scripts with eslint and tsc, and `make page` runs the tests in the directory
// browser.
package webpage

import (
	"cmp"
	"embed"
	"encoding/json"
	"net/http"
	"path"
)

//go:embed static console
var static embed.FS

// contentTypes does not depend on the host's mime.types. Browsers refuse a module with a wrong type.
var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8", ".css": "text/css; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".svg": "image/svg+xml",
}

const securityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// Register passes a page's routes to handle: the file index at /, and below /page/ the other files and the
// handlers of the page's data, by their names.
func Register(handle func(pattern string, handler http.Handler), index string, data map[string]http.HandlerFunc) {
	handle("GET /{$}", files("static", index))
	handle("GET /page/{file}", files("static", ""))
	for name, serve := range data {
		handle("GET /page/"+name, withPolicy(serve))
	}
}

// RegisterConsole passes the console's routes to handle. Its files keep their directories, because its modules import
// those of the status page.
func RegisterConsole(handle func(pattern string, handler http.Handler)) {
	handle("GET /{$}", files("console", "index.html"))
	handle("GET /console/{file}", files("console", ""))
	handle("GET /static/{file}", files("static", ""))
}

func withPolicy(serve http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", securityPolicy)
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Cache-Control", "no-store")
		serve(w, r)
	})
}

// files serves the file of a directory that the route names, or else index.
func files(directory, index string) http.Handler {
	return withPolicy(func(w http.ResponseWriter, r *http.Request) {
		name := cmp.Or(r.PathValue("file"), index)
		content, err := static.ReadFile(directory + "/" + name)
		if err != nil {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", contentTypes[path.Ext(name)])
		_, _ = w.Write(content) // an error means that the client has gone
	})
}

// WriteJSON responds with a value.
func WriteJSON(w http.ResponseWriter, value any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(value) // an error means that the client has gone
}
