package conf

import (
	"cmp"
	"fmt"
	"math"
	"path"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

const (
	defaultPort = 1883
	// DefaultSystemSeconds is the default of sys_interval.
	DefaultSystemSeconds = 10
)

// Files finds what a configuration names.
type Files interface {
	// Locate returns the path of the file that a key names. The file may be missing.
	Locate(key, written string) (path string)
	// List returns the names of the files in a directory, which is given as it was written.
	List(written string) (names []string, err error)
	// Read takes a result of Locate, and returns the decoded text.
	Read(path string) ([]byte, error)
}

// Parse reads a file and those of its include_dir. It only locates the other files. With problems, the Config is incomplete.
func Parse(file string, files Files) (*Config, []Problem) {
	p := &parser{files: files, main: file, first: newDraft(), databaseName: "mosquitto.db"}
	p.config.Limits.SystemSeconds = DefaultSystemSeconds
	p.config.Files = []string{file}
	p.readFile(file)
	p.finish()
	return &p.config, p.problems
}

type parser struct {
	files    Files
	main     string
	config   Config
	problems []Problem
	scope

	first     *draft // Mosquitto's default listener, which has the keys before the first `listener` of each file
	listeners []*draft
	global    securityDraft
	plugins   []*plugin

	isPerListener, hasSecurity bool
	checksRetainSource         Line
	hasWindow                  bool

	persistence                     Line // the last one
	persists                        bool
	databaseDirectory, databaseName string
}

// scope has the blocks to which a key belongs. They end with their file.
type scope struct {
	listener *draft
	bridge   int // its index plus one
	plugin   *plugin
}

type draft struct {
	Listener
	security                securityDraft
	protocol, httpDirectory Line
}

// httpAPI is the protocol of the dashboard and the statistics of Mosquitto 2.1. No device uses such a listener.
const httpAPI = "http_api"

type securityDraft struct {
	Security
	anonymous *bool // nil unless a line sets it
}

func newDraft() *draft {
	return &draft{Listener: Listener{Socket: Socket{Network: "tcp"}, MaxQoS: 2}}
}

func (p *parser) refuse(l Line, format string, args ...any) {
	p.problems = append(p.problems, l.Problemf(format, args...))
}

func (p *parser) readFile(file string) {
	content, err := p.files.Read(file)
	if err != nil {
		p.refuse(Line{File: file}, "%v", err)
		return
	}
	p.config.Warnings = append(p.config.Warnings, LineEndWarnings(file, content)...)
	outer := p.scope
	p.scope = scope{listener: p.first}
	for number, text := range linesWith(content, commentKeys) {
		key, value := CutWord(text)
		line := Line{File: file, Number: number, Key: key, Value: value}
		p.take(line)
		p.noteDifference(line)
	}
	p.scope = outer
}

func (p *parser) includeDirectory(l Line) {
	if l.File != p.main { // Mosquitto does not follow it either
		p.ignore(l)
		return
	}
	directory := l.Word()
	if quoted, isQuoted := strings.CutPrefix(l.Value, `"`); isQuoted {
		directory, _, _ = strings.Cut(quoted, `"`)
	}
	for _, name := range p.list(l, directory) {
		if !strings.HasSuffix(name, ".conf") || name == ".conf" {
			continue
		}
		file := p.locate(l.Key, path.Join(directory, name))
		if file == p.main {
			p.refuse(l, "include_dir names the directory of this file; use a directory of its own")
			continue
		}
		p.readFile(file)
	}
}

// list returns the names in Mosquitto's order, which is A, a, B, b.
func (p *parser) list(l Line, directory string) []string {
	names, err := p.files.List(directory)
	if err != nil {
		p.refuse(l, "%s: %v", l.Key, err)
	}
	byLetter := func(a, b rune) int { return int(cmp.Or(unicode.ToUpper(a)-unicode.ToUpper(b), a-b)) }
	return slices.SortedFunc(slices.Values(names), func(a, b string) int { return slices.CompareFunc([]rune(a), []rune(b), byLetter) })
}

func (p *parser) ignore(l Line) { p.config.Unused = append(p.config.Unused, l) }

func (p *parser) locate(key, written string) string {
	file := p.files.Locate(key, written)
	p.config.Files = append(p.config.Files, file)
	return file
}

// located fills in the paths of a line that names a file, or a directory of certificates.
func (p *parser) located(l Line) Line {
	if !strings.HasSuffix(l.Key, "capath") {
		l.Paths = []string{p.locate(l.Key, l.Value)}
		return l
	}
	for _, name := range p.list(l, l.Value) {
		// OpenSSL trusts only the files that `openssl rehash` has named, such as 5ed36f99.0.
		hash, serial, _ := strings.Cut(name, ".")
		if len(hash) == 8 && strings.Trim(hash, "0123456789abcdef") == "" && serial != "" && strings.Trim(serial, "0123456789") == "" {
			l.Paths = append(l.Paths, p.locate(l.Key, path.Join(l.Value, name)))
		}
	}
	return l
}

func (p *parser) setFile(target *Line, l Line) {
	if target.IsSet() && target.Value != l.Value {
		p.refuse(l, "%s is already set in %s:%d; remove one", l.Key, target.File, target.Number)
	}
	*target = p.located(l)
}

func (p *parser) boolean(l Line) bool {
	word := l.Word()
	if !slices.Contains([]string{"true", "false", "1", "0"}, word) {
		p.refuse(l, "%s must be true or false", l.Key)
	}
	return word == "true" || word == "1"
}

func (p *parser) number(l Line, least, most int) int {
	value, err := strconv.Atoi(l.Word())
	if err != nil || value < least || value > most {
		p.refuse(l, "%s needs a number from %d to %d", l.Key, least, most)
		return least
	}
	return value
}

func (p *parser) beginListener(l Line) {
	p.listener = newDraft()
	p.listener.Start = l
	p.listeners = append(p.listeners, p.listener)
	port, rest := CutWord(l.Value)
	if port == "0" {
		p.refuse(l, "Holdfast has no Unix sockets; give the listener a port, as in `listener 1883 127.0.0.1`")
		return
	}
	p.listener.Port = p.number(l, 1, math.MaxUint16)
	if !strings.HasPrefix(rest, "#") {
		p.listener.Host, _ = CutWord(rest)
	}
}

// security returns the settings to which a key for logins or rights belongs.
func (p *parser) security() *securityDraft {
	p.hasSecurity = true
	if p.isPerListener {
		return &p.listener.security
	}
	return &p.global
}

func (p *parser) finish() {
	p.noteDefaults()
	p.applyPlugins()
	p.addFirstListener()
	for _, d := range p.listeners {
		if d.protocol.Word() == httpAPI {
			p.differ(d.protocol, fmt.Sprintf("the listener on port %d is left out, because Holdfast lacks Mosquitto's HTTP API and dashboard; "+
				"use `holdfast status` or the console instead", d.Port))
			continue
		}
		if d.httpDirectory.IsSet() {
			p.refuse(d.httpDirectory, "Holdfast does not support http_dir; remove the line, and serve those files with a web server")
		}
		p.completeSecurity(d)
		p.checkTLS(&d.Listener)
		p.warnOfUnreachable(&d.Listener)
		p.config.Listeners = append(p.config.Listeners, d.Listener)
	}
	if p.config.IsLocal && len(p.config.Listeners) > 0 {
		second := p.config.Listeners[0]
		second.Host, second.IsOptional = "::1", true
		p.config.Listeners = append(p.config.Listeners, second)
	}
	hasACL := slices.ContainsFunc(p.config.Listeners, func(l Listener) bool { return l.ACLFile.IsSet() })
	if hasACL && p.checksRetainSource.IsSet() {
		p.refuse(p.checksRetainSource, "check_retain_source: a retained message stays when its publisher loses the right to its topic; "+
			"remove the line, import with `holdfast migrate --check-retain-source`, and delete such messages yourself from then on")
	}
	database := path.Join(p.databaseDirectory, p.databaseName)
	if p.databaseDirectory != "" || path.Dir(database) != "." {
		p.config.DataDirectory = path.Dir(database)
	}
	switch sqlite := p.config.SQLite; {
	case sqlite.IsSet(): // Mosquitto refuses `persistence true` beside it, so a mosquitto.db would be out of date
		p.config.Warnings = append(p.config.Warnings, sqlite.Problemf("%s; then remove the plugin's lines", UnreadableSQLite))
	case p.persists:
		p.config.Database = database
	case p.persistence.IsSet():
		p.warnOfPersistence()
	}
}

// addFirstListener adds the default listener if Mosquitto would open it.
func (p *parser) addFirstListener() {
	d := p.first
	p.config.IsLocal = len(p.listeners) == 0 && !d.Start.IsSet()
	isUsed := !reflect.DeepEqual(d.Listener, newDraft().Listener) || d.security.PasswordFile.IsSet() || d.security.RefusesEmptyID
	if !isUsed && !p.config.IsLocal {
		if acl := d.security.ACLFile; acl.IsSet() {
			p.refuse(acl, "with per_listener_settings, this ACL belongs to no listener; move it below a line `listener` of its file")
		}
		return
	}
	d.Start.File = cmp.Or(d.Start.File, p.main)
	d.Port = cmp.Or(d.Port, defaultPort)
	if p.config.IsLocal {
		d.Host = "127.0.0.1"
	}
	p.listeners = slices.Insert(p.listeners, 0, d)
}

func (p *parser) completeSecurity(d *draft) {
	d.Security = d.security.Security
	if p.global.PasswordFile.IsSet() {
		p.setFile(&d.PasswordFile, p.global.PasswordFile)
	}
	if p.global.ACLFile.IsSet() {
		p.setFile(&d.ACLFile, p.global.ACLFile)
	}
	d.AllowsAnonymous = *cmp.Or(d.security.anonymous, p.global.anonymous, &p.config.IsLocal)
	d.RefusesEmptyID = d.RefusesEmptyID || p.global.RefusesEmptyID
	d.AutoIDPrefix = cmp.Or(d.AutoIDPrefix, p.global.AutoIDPrefix)
}

func (p *parser) checkTLS(l *Listener) {
	switch t := &l.TLS; {
	case t.Certificate.IsSet() != t.Key.IsSet():
		p.refuse(l.Start, "the listener on port %d needs both certfile and keyfile", l.Port)
	case t.RequiresCertificate && !t.Certificate.IsSet():
		p.refuse(l.Start, "the listener on port %d has require_certificate, but no TLS; add certfile and keyfile", l.Port)
	case t.RequiresCertificate && !t.CAFile.IsSet() && !t.CAPath.IsSet():
		p.refuse(l.Start, "the listener on port %d has require_certificate, but no authority; add cafile", l.Port)
	case t.Certificate.IsSet() && !t.RequiresCertificate && (t.IdentityIsUser || t.SubjectIsUser):
		p.refuse(l.Start, "the listener on port %d takes its users from certificates, but asks for none; add `require_certificate true`", l.Port)
	}
}
