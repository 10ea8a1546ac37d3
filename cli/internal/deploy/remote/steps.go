package remote

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"holdfast/cli/internal/deploy/bundle"
	"holdfast/cli/internal/deploy/plan"
	"holdfast/internal/forecast"
)

const recordFile = plan.ConfigDirectory + plan.RecordName

// architectures translates the names of uname and dpkg to GOARCH.
var architectures = map[string]string{"x86_64": "amd64", "aarch64": "arm64", "armv7l": "arm", "armv8l": "arm", "armhf": "arm"}

// hostKey matches a line of the facts, without the key's comment.
var hostKey = regexp.MustCompile(`(?m)^host-key ([a-z0-9-]+ [A-Za-z0-9+/=]+)`)

var listeningPort = regexp.MustCompile(`(?m)^listens ([0-9A-F]{4})$`)

// Facts returns what is installed on the machine, with its record, its TOML files and its secrets.
func (s *Session) Facts(ctx context.Context) (*plan.Machine, error) {
	output, err := s.run(ctx, nil, "facts")
	if err != nil {
		return nil, err
	}
	facts := fields(output)
	m := &plan.Machine{
		Arch: cmp.Or(architectures[facts["arch"]], facts["arch"]), Manager: facts["manager"],
		Program: facts["program"], ProgramHash: facts["program-hash"], Version: facts["version"], RunningHash: facts["running-hash"],
		Enabled: facts["enabled"] == "enabled", Backups: facts["backups"] == "on",
	}
	if trial := strings.Fields(facts["trial"]); len(trial) >= 2 {
		m.Trial = plan.Trial{State: plan.TrialState(trial[0]), ID: trial[1], Final: slices.Contains(trial, finalMark), NeedsRestart: facts["trial-due"] != ""}
	}
	for _, match := range hostKey.FindAllStringSubmatch(output, -1) {
		m.HostKeys = append(m.HostKeys, match[1])
	}
	for _, match := range listeningPort.FindAllStringSubmatch(output, -1) {
		port, _ := strconv.ParseUint(match[1], 16, 16) // the pattern allows nothing else
		m.Ports = append(m.Ports, int(port))
	}
	m.Files, err = describedFiles(output)
	if err != nil {
		return nil, err
	}
	if m.Program != "" {
		m.Files[m.Program] = plan.Found{Hash: m.ProgramHash}
	}
	if record, ok := m.Files[recordFile]; ok {
		if err := json.Unmarshal(record.Content, &m.Record); err != nil {
			return nil, fmt.Errorf("%s is damaged (%w); delete it", recordFile, err)
		}
	}
	return m, nil
}

// Files returns those of the files that exist.
func (s *Session) Files(ctx context.Context, paths []string) (map[string]plan.Found, error) {
	output, err := s.run(ctx, nil, "describe", paths...)
	if err != nil {
		return nil, err
	}
	return describedFiles(output)
}

// Service returns the state of the service, with the status from the first of the monitors that responds.
func (s *Session) Service(ctx context.Context, monitors []string) (plan.Service, error) {
	output, err := s.run(ctx, nil, "service", monitors...)
	if err != nil {
		return plan.Service{}, err
	}
	unit := fields(output)
	pid, _ := strconv.Atoi(unit["MainPID"]) // 0 without a process
	service := plan.Service{
		Running: pid != 0, PID: pid,
		Failed: (unit["ActiveState"] == "failed" && unit["Job"] == "") || unit["SubState"] == "auto-restart",
	}
	if status := unit["status"]; status != "" && unit["ActiveState"] != "deactivating" {
		err = json.Unmarshal([]byte(status), &service.Status)
	}
	return service, err
}

// fields reads lines of a key, a blank and a value.
func fields(output string) map[string]string {
	values := map[string]string{}
	for line := range strings.Lines(output) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		values[key] = value
	}
	return values
}

func describedFiles(output string) (map[string]plan.Found, error) {
	files := map[string]plan.Found{}
	for line := range strings.Lines(output) {
		description, ok := strings.CutPrefix(strings.TrimSpace(line), "file ")
		if !ok {
			continue
		}
		parts := strings.Split(description, ",")
		path, err := base64.StdEncoding.DecodeString(parts[0])
		if err != nil || len(parts) != 5 {
			return nil, fmt.Errorf("the machine describes a file in an unknown way: %.40q", description)
		}
		found := plan.Found{Hash: parts[1], Secured: parts[2] == "640:root:holdfast", Default: parts[3] == "default"}
		if content, err := base64.StdEncoding.DecodeString(parts[4]); err == nil { // it is "-" if the content is left out
			found.Content = content
		}
		files[string(path)] = found
	}
	return files, nil
}

// Check uploads what a change needs, and runs the program that the machine will have on the configuration that it
// will have. It returns the output of `holdfast check`, and installs nothing.
func (s *Session) Check(ctx context.Context, c *plan.Change) (string, error) {
	if err := s.upload(ctx, c); err != nil {
		return "", err
	}
	if c.Delivery == plan.Deferred && c.Machine.Version == "" { // no program runs there yet
		return "", nil
	}
	return s.withUploads(ctx, c, s.ask, "check", c.Remove...)
}

func (s *Session) upload(ctx context.Context, c *plan.Change) error {
	var delivered []string
	if c.Delivery == plan.Delivered {
		b, err := bundle.Of(c)
		if err != nil {
			return err
		}
		delivered = []string{b.Hash}
	}
	var archive bytes.Buffer
	if err := bundle.WriteTar(&archive, uploadsOf(c)); err != nil {
		return err
	}
	s.mu.Lock()
	s.uploadedAt = s.attempts
	s.mu.Unlock()
	_, err := s.run(ctx, archive.Bytes(), "upload", delivered...)
	return err
}

// caller runs a function of machine.sh that has no input.
type caller func(ctx context.Context, function string, arguments ...string) (string, error)

func (s *Session) ask(ctx context.Context, function string, arguments ...string) (string, error) {
	return s.run(ctx, nil, function, arguments...)
}

// withUploads calls a function that needs the uploads. They have secrets, so the machine deletes them at the end of each
// connection. The same files are then uploaded again.
func (s *Session) withUploads(ctx context.Context, c *plan.Change, call caller, function string, arguments ...string) (string, error) {
	for {
		output, err := call(ctx, function, arguments...)
		s.mu.Lock()
		reconnected := s.attempts != s.uploadedAt
		s.mu.Unlock()
		if !reconnected || !HasExitCode(err, uploadsGone) {
			return output, err
		}
		if err := s.upload(ctx, c); err != nil {
			return "", err
		}
	}
}

func uploadsOf(c *plan.Change) plan.Files {
	uploads := plan.Files{}
	for _, path := range c.Write {
		if c.Delivery == plan.Direct || !bundle.Has(c, path) {
			uploads["files"+path] = c.Files[path]
		}
	}
	if account, ok := c.Files[plan.AccountFile]; ok {
		uploads["files"+plan.AccountFile] = account
	}
	if c.Package && c.Delivery == plan.Direct {
		uploads["files/usr/bin/holdfast"] = c.Release.Files[plan.ProgramFile]
		uploads["package."+c.Release.Format] = plan.File{Content: c.Release.Package, Mode: 0o644}
	}
	return uploads
}

// Forecast returns what the program and the files that Check has uploaded would do to the cluster.
func (s *Session) Forecast(ctx context.Context, c *plan.Change, monitor string) (forecast.Report, error) {
	return reportOf(s.withUploads(ctx, c, s.ask, "forecast", append([]string{monitor}, c.Remove...)...))
}

// MaxLevel returns the highest cluster level that the program supports which the machine has after the change.
func (s *Session) MaxLevel(ctx context.Context, c *plan.Change) (level int, err error) {
	err = s.askUploaded(ctx, c, &level, "max_level")
	return level, err
}

var errOldProgram = errors.New("it would run a release before 0.8, which this program cannot deploy; " +
	"pass a later one with --package, or deploy with the program of that release")

// askUploaded runs a step of the program that Check has uploaded, and decodes its response.
func (s *Session) askUploaded(ctx context.Context, c *plan.Change, response any, step string, arguments ...string) error {
	output, err := s.withUploads(ctx, c, s.ask, step, arguments...)
	switch {
	case HasExitCode(err, unknownStep):
		return fmt.Errorf("%w: %w", errOldProgram, err)
	case err != nil:
		return err
	case !json.Valid([]byte(output)): // a program prints its help for a step that it lacks
		return errOldProgram
	}
	return json.Unmarshal([]byte(output), response)
}

// Outstanding is like Forecast, for the installed files.
func (s *Session) Outstanding(ctx context.Context, monitor string) (forecast.Report, error) {
	return reportOf(s.ask(ctx, "outstanding", monitor))
}

func reportOf(output string, err error) (forecast.Report, error) {
	var report forecast.Report
	if err == nil {
		err = json.Unmarshal([]byte(output), &report)
	}
	return report, err
}

// Install puts what Check has uploaded in its place. It replaces each file atomically.
func (s *Session) Install(ctx context.Context, c *plan.Change) error {
	var arguments []string
	for _, path := range c.Write {
		if _, ofMember := c.Member.Files[path]; ofMember {
			arguments = append(arguments, "secure", path)
		} else {
			arguments = append(arguments, "write", path)
		}
	}
	for _, path := range c.Remove {
		arguments = append(arguments, "remove", path)
	}
	_, err := s.withUploads(ctx, c, s.change, "install_files", arguments...)
	return err
}

// Record replaces the machine's record.
func (s *Session) Record(ctx context.Context, r plan.Record) error {
	content, err := json.Marshal(r)
	if err == nil {
		_, err = s.change(ctx, "record", string(content))
	}
	return err
}

// Action is something that the machine does for the service or for the trial.
type Action string

// The actions. Start returns at once, Reload when the node has the signal, and Restart when the node is ready.
const (
	Enable        Action = "enable_service"
	EnableBackups Action = "enable_backups"
	Start         Action = "start"
	Reload        Action = "reload"
	Restart       Action = "restart"
	// Confirm ends a trial with the new files.
	Confirm Action = "confirm"
	// Settle ends a trial after TakeBack, with the restart that it has announced. If the old files can no longer open
	// the store, the machine gets the new files again, and the error says so.
	Settle Action = "settle"
)

// Do carries out an action.
func (s *Session) Do(ctx context.Context, action Action) error {
	_, err := s.change(ctx, string(action))
	return err
}

// Journal returns the last lines of the service's log.
func (s *Session) Journal(ctx context.Context) (string, error) { return s.run(ctx, nil, "journal") }
