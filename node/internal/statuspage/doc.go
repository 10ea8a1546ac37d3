// Package statuspage serves the read-only status page of a node.
//
//	GET /               the page
//	GET /page/FILE      its styles, scripts and icon, from the directory static
//	GET /page/live      JSON: the status and the last five minutes of activity
//	GET /page/streams   JSON: the streams and consumers with the largest backlog; ?filter=TEXT
//
// The JSON routes exist for the page, and may change with it.
//
// The page is plain HTML, CSS and JavaScript without a build step. It loads nothing from elsewhere,
// and uses relative addresses, so it also works behind a proxy. Its scripts set only text, never
// markup. The Content-Security-Policy enforces that: it allows no inline code, and no Trusted Types
// policy that could turn a string into HTML.
//
// `make scripts` checks the scripts with eslint and tsc, and `make page` runs the test in the directory
// browser.
package statuspage
