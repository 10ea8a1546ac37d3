package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/internal/host/shell"
	"holdfast/internal/host/sitepath"
	"holdfast/internal/host/usertext"
	"holdfast/internal/mosquitto/conf"
)

const mosquittoKey = "mqtt.include"

// mosquitto is the parsed mqtt.include.
type mosquitto struct {
	config   *conf.Config
	problems []conf.Problem
	// setsQueueLimit says that MQTT.MaxQueuedMessages is from that file.
	setsQueueLimit bool
}

// Mosquitto returns the content of MQTT.Include, which the caller must not change. It is nil without that file, if the file
// has an error, and if only another machine can read it. It is for the node's own packages.
func (c *Config) Mosquitto() *conf.Config {
	if c.MQTT.Include == "" || len(c.mosquitto.problems) > 0 {
		return nil
	}
	return c.mosquitto.config
}

// HasMosquittosQueueLimit reports whether MQTT.MaxQueuedMessages is from MQTT.Include, so that it may only raise the node's
// default. It is for the node's own packages.
func (c *Config) HasMosquittosQueueLimit() bool { return c.mosquitto.setsQueueLimit }

// NamedDirectories returns the existing directories whose files the node reads, such as an include_dir of MQTT.Include.
// It returns their names, as in [Config.NamedFiles].
func (c *Config) NamedDirectories() []string { return slices.Clone(c.source.listed) }

// readMosquitto also runs for Peek, so that NamedFiles has the files that mqtt.include names.
func (c *Config) readMosquitto() {
	s := &c.source
	if c.MQTT.Include == "" || s.isUnusable(mosquittoKey) {
		return
	}
	files := &mosquittoFiles{source: s, main: sitepath.Root(c.MQTT.Include)}
	if at := slices.IndexFunc(s.named, func(f sitepath.File) bool { return f.Path == c.MQTT.Include }); at >= 0 {
		files.main = s.named[at]
	}
	parsed, problems := conf.Parse(c.MQTT.Include, files)
	for _, bridge := range parsed.Bridges {
		for _, line := range bridge.Lines {
			if strings.HasSuffix(line.Key, "password") {
				s.secrets = append(s.secrets, line.File)
			}
		}
	}
	if files.elsewhere != "" {
		s.leaveUnchecked(mosquittoKey, c.MQTT.Include+" with "+files.elsewhere)
		return
	}
	c.mosquitto = mosquitto{parsed, problems, c.MQTT.MaxQueuedMessages == 0 && parsed.QueuedMessages > 0}
	c.MQTT.MaxSessionAbsence = cmp.Or(c.MQTT.MaxSessionAbsence, parsed.SessionExpiry)
	c.MQTT.MaxQueuedMessages = cmp.Or(c.MQTT.MaxQueuedMessages, parsed.QueuedMessages)
}

func (c *Config) checkMosquitto() {
	parsed := c.mosquitto.config
	if parsed == nil {
		return
	}
	for _, p := range c.mosquitto.problems {
		c.source.problems = append(c.source.problems, keyProblem{Problem: Problem{File: p.File, Line: p.Line, Text: p.Text}, key: mosquittoKey})
	}
	for _, l := range parsed.Listeners {
		socket := c.resolved(l.Socket, parsed.Listeners).Among(parsed.Listeners)
		c.addListener(listener{mosquittoKey, "the listener of " + l.Start.Place(), l.Address(), socket})
	}
}

// resolved replaces a host name by the address that a start needs. It asks only where listeners share a port, because a name
// server may be slow.
func (c *Config) resolved(socket conf.Socket, all []conf.Listener) conf.Socket {
	sharesPort := func(other conf.Listener) bool { return other.Port == socket.Port && other.Socket != socket }
	if socket.Host == "" || c.ForOtherMachine() || !slices.ContainsFunc(all, sharesPort) {
		return socket
	}
	if address, err := net.ResolveTCPAddr(socket.Family(), socket.Address()); err == nil {
		socket.Host = address.AddrPort().Addr().Unmap().String()
	}
	return socket
}

// mosquittoFiles implements conf.Files. A relative path starts beside the main file.
type mosquittoFiles struct {
	source *source
	main   sitepath.File
	// elsewhere is the first path that only the machine can read for which the configuration is meant.
	elsewhere string
}

// isInWorkingDirectory follows Mosquitto for a file on the command line. A configuration must mean the same in any directory.
func (f *mosquittoFiles) isInWorkingDirectory(written string) bool {
	return f.source.flags[mosquittoKey] != "" && !filepath.IsAbs(written) && sitepath.Exists(written)
}

func (f *mosquittoFiles) Locate(key, written string) string {
	if f.isInWorkingDirectory(written) {
		return written
	}
	if f.source.overrides.OtherMachine && isElsewhere(f.main, written, nil) {
		f.elsewhere = cmp.Or(f.elsewhere, written)
	}
	path := f.source.find(f.main, written).Path
	if strings.HasSuffix(key, "keyfile") || strings.HasSuffix(key, "password_file") {
		f.source.secrets = append(f.source.secrets, path)
	}
	return path
}

// List joins a member's own directory with the site's directory of that name, as deploy does.
func (f *mosquittoFiles) List(written string) (names []string, err error) {
	directories := f.main.FindDirectory(written)
	if f.isInWorkingDirectory(written) {
		directories = []string{written}
	}
	for _, directory := range directories {
		entries, err := os.ReadDir(directory)
		if err != nil && f.source.overrides.OtherMachine && filepath.IsAbs(written) {
			f.elsewhere = cmp.Or(f.elsewhere, written)
		}
		if err != nil {
			return nil, err
		}
		for _, entry := range entries {
			names = append(names, entry.Name())
		}
	}
	f.source.listed = append(f.source.listed, f.main.Find(written).Name)
	slices.Sort(names)
	return slices.Compact(names), nil
}

func (*mosquittoFiles) Read(path string) ([]byte, error) {
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf("%w; %s", err, conf.SharingRemedy(shell.Path(path)))
	}
	return []byte(usertext.Decode(content)), err
}
