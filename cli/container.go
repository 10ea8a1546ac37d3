package cli

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/spf13/cobra"

	"holdfast/internal/host/container"
	"holdfast/internal/host/shell"
	"holdfast/internal/host/sitepath"
	"holdfast/internal/host/unit"
	"holdfast/internal/natsfile"
	"holdfast/node"
	"holdfast/node/config"
)

// This file lets the container image stand in for the images nats and eclipse-mosquitto.

// imageCommandName is the image's default command. Some users of the image nats put the same word before their flags.
const imageCommandName = "nats-server"

const mosquittoCommandName = "mosquitto"

// natsImageFiles are the places of that image's configuration. It is a variable for the tests.
var natsImageFiles = []string{"/nats-server.conf", "/etc/nats/nats-server.conf"}

// isForOtherImage reports whether a command line is meant for nats-server or Mosquitto.
func isForOtherImage(args []string) bool {
	first := args[0]
	if !container.IsInside() || isHelp(first) || isVersion(first) {
		return false
	}
	program := filepath.Base(first)
	return program == imageCommandName || program == mosquittoCommandName || strings.HasPrefix(first, "-")
}

// imageCommand takes its command line beforehand, because that has the syntax of Go's flag package.
func imageCommand(args []string) *cobra.Command {
	cmd := &cobra.Command{Use: imageCommandName, Hidden: true}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		f, err := parseImageFlags(args)
		if err != nil {
			return err
		}
		overrides, err := f.overrides(cmd.ErrOrStderr())
		if err != nil {
			return err
		}
		if overrides.Store != "" {
			// The record then lies beside the store. In another volume it would outlast the store, and the node would wait for its data.
			os.Setenv("STATE_DIRECTORY", overrides.Store)
		}
		if err := checkUnusedMosquittoFile(overrides, cmd.ErrOrStderr()); err != nil {
			return err
		}
		return loadAndRun(cmd.ErrOrStderr(), unit.ConfigFile, overrides)
	}
	prepare(cmd)
	return cmd
}

// imageFlags are the flags of nats-server and Mosquitto that mean something for a single node.
type imageFlags struct {
	file, storeDir, host, name string
	user, password, token      string
	port, monitorPort          int
	isVerbose                  bool
	mosquittoFile              string
}

func parseImageFlags(args []string) (*imageFlags, error) {
	switch program := filepath.Base(args[0]); {
	case strings.HasPrefix(args[0], "-"): // its value may be a path that ends with such a name
	case program == mosquittoCommandName:
		return parseMosquittoFlags(args[1:])
	case program == imageCommandName:
		args = args[1:]
	}
	f, err := parseNATSFlags(args)
	if err != nil {
		return nil, fmt.Errorf("%w; this image runs one node, and takes -js, -sd, -p, -a, -m, -c, -n, -DV, --user, --pass and --auth", err)
	}
	return f, nil
}

// parseMosquittoFlags always names a file. Mosquitto admits no other machine without one, and the image's own port admits everybody.
func parseMosquittoFlags(args []string) (*imageFlags, error) {
	f, set := &imageFlags{}, flag.NewFlagSet(mosquittoCommandName, flag.ContinueOnError)
	set.SetOutput(io.Discard)
	defineFlags(set.StringVar, map[string]*string{"c config-file": &f.mosquittoFile})
	defineFlags(set.BoolVar, map[string]*bool{"v verbose": &f.isVerbose})
	err := set.Parse(args)
	if err == nil && set.NArg() > 0 {
		err = fmt.Errorf("unexpected argument %q", set.Arg(0))
	}
	if err != nil {
		return nil, fmt.Errorf("%w; in this image, mosquitto takes only -c FILE and -v, so put other settings into that file", err)
	}
	f.mosquittoFile = cmp.Or(f.mosquittoFile, container.MosquittoFile())
	return f, nil
}

func parseNATSFlags(args []string) (*imageFlags, error) {
	f, set := &imageFlags{}, flag.NewFlagSet(imageCommandName, flag.ContinueOnError)
	set.SetOutput(io.Discard)
	defineFlags(set.StringVar, map[string]*string{
		"c config": &f.file, "sd store_dir": &f.storeDir, "a addr net": &f.host, "n name server_name": &f.name,
		"user": &f.user, "pass": &f.password, "auth": &f.token,
	})
	defineFlags(set.IntVar, map[string]*int{"p port": &f.port, "m http_port": &f.monitorPort})
	defineFlags(set.BoolVar, map[string]*bool{"D debug V trace VV DV DVV": &f.isVerbose, "js jetstream T logtime": new(bool)})
	switch err := set.Parse(args); {
	case err != nil:
		return nil, err
	case set.NArg() > 0:
		return nil, fmt.Errorf("unexpected argument %q", set.Arg(0))
	case f.user == "" && f.password != "":
		return nil, errors.New("--pass needs --user")
	case f.user != "" && f.token != "":
		return nil, errors.New("give either --user or --auth")
	}
	// The image nats has a file at these places that sets little but its ports. It reads that file if it gets no flags.
	if at := slices.IndexFunc(natsImageFiles, sitepath.Exists); at >= 0 && len(args) == 0 {
		f.file = natsImageFiles[at]
	}
	if slices.Contains(natsImageFiles, filepath.Join("/", f.file)) && !sitepath.Exists(f.file) {
		f.file = ""
	}
	return f, nil
}

func defineFlags[T any](define func(target *T, name string, preset T, usage string), byNames map[string]*T) {
	for names, target := range byNames {
		for name := range strings.FieldsSeq(names) {
			define(target, name, *target, "")
		}
	}
}

// overrides puts the flags over nats-server's file, and both over the image's configuration.
func (f *imageFlags) overrides(warnings io.Writer) (o config.Overrides, err error) {
	own, err := config.Peek(unit.ConfigFile, "nats.listen", "monitor.listen")
	if err != nil {
		return o, err
	}
	if f.file != "" && own.NATS.Include != "" {
		return o, fmt.Errorf("%s sets nats.include, so %s cannot apply; remove one of them", unit.ConfigFile, f.file)
	}
	file, err := readNATSFile(f.file)
	if err != nil {
		return o, err
	}
	o.Listen = changedAddress(own.NATS.Listen, cmp.Or(f.host, file.Host), cmp.Or(f.port, file.Port))
	o.Monitor = changedAddress(own.Monitor.Listen, "", f.monitorPort)
	taken := cmp.Or(file.HTTPPort, file.HTTPSPort)
	if taken != 0 && strings.HasSuffix(cmp.Or(o.Monitor, own.Monitor.Listen), ":"+strconv.Itoa(taken)) {
		o.Monitor = freeLocalPort // the commands find it there
	}
	if f.isVerbose {
		o.LogLevel = "debug"
	}
	if dir := cmp.Or(f.storeDir, file.StoreDir); dir != "" {
		o.Store = filepath.Join(dir, "holdfast")
		if streams, _ := filepath.Glob(filepath.Join(dir, "jetstream/*/streams/*")); len(streams) > 0 && !sitepath.Exists(o.Store) {
			fmt.Fprintf(warnings, "warning: the node lacks nats-server's streams; `holdfast migrate --from-store %s` copies them\n", dir)
		}
	}
	o.Mosquitto, err = f.chooseMosquittoFile(own.MQTT.Include)
	if err != nil {
		return o, err
	}
	if o.Mosquitto != "" {
		fmt.Fprintf(warnings, "using %s\n", o.Mosquitto)
	}
	o.NoMQTTListen = o.Mosquitto != "" || file.MQTT.Port != 0
	o.NATSInclude = f.file
	if settings := f.settings(); settings != "" {
		o.NATSInclude, err = writeNATSFile(cmp.Or(f.file, own.NATS.Include), settings)
	}
	return o, err
}

// chooseMosquittoFile takes the mqtt.include of the image's configuration. It returns "" if no other file applies.
func (f *imageFlags) chooseMosquittoFile(included string) (string, error) {
	switch {
	case included != "" && f.mosquittoFile != "" && !sitepath.Same(included, f.mosquittoFile):
		return "", fmt.Errorf("%s sets mqtt.include, so %s cannot apply; remove one of them", unit.ConfigFile, f.mosquittoFile)
	case included != "":
		return "", nil
	case f.mosquittoFile != "":
		return f.mosquittoFile, nil
	}
	// A file in an unreadable directory must stop the start, or every device would get in without a password.
	if _, err := os.Lstat(container.MosquittoFile()); !errors.Is(err, os.ErrNotExist) {
		return container.MosquittoFile(), nil
	}
	return "", nil
}

// checkUnusedMosquittoFile stops a node that would admit anybody, although its operator has mounted a file of Mosquitto.
func checkUnusedMosquittoFile(overrides config.Overrides, warnings io.Writer) error {
	file := container.OtherMosquittoFile()
	if file == "" {
		return nil
	}
	cfg, err := config.Load(unit.ConfigFile, overrides)
	if err != nil || cfg.MQTT.Include != "" {
		return nil // the start reports the error
	}
	unused := fmt.Sprintf("the logins and rights of %s do not apply", file)
	remedy := fmt.Sprintf("give the container the command `mosquitto -c %s`", shell.Path(file))
	isOpen, err := node.AdmitsAnybody(cfg)
	switch {
	case err != nil:
		return err
	case isOpen:
		return fmt.Errorf("%s, so anybody could connect; %s, or do not mount that file", unused, remedy)
	}
	fmt.Fprintf(warnings, "warning: %s; %s\n", unused, remedy)
	return nil
}

func readNATSFile(path string) (*server.Options, error) {
	if path == "" {
		return &server.Options{}, nil
	}
	opts, err := natsfile.Load(path, server.ProcessConfigFile)
	if err == nil && opts.AccountResolver != nil {
		opts.AccountResolver.Close()
	}
	return opts, err
}

// changedAddress returns "" if neither a host nor a port is given. The port -1 is a free one, as in nats-server.
func changedAddress(address, host string, port int) string {
	oldHost, portText, _ := net.SplitHostPort(address)
	switch {
	case host == "" && port == 0:
		return ""
	case port != 0:
		portText = strconv.Itoa(max(port, 0))
	}
	return net.JoinHostPort(cmp.Or(host, oldHost), portText)
}

// settings returns the flags that only a file of nats-server can express.
func (f *imageFlags) settings() (text string) {
	if f.name != "" {
		text += fmt.Sprintf("server_name: %s\n", quoteForNATS(f.name))
	}
	if f.user != "" {
		text += fmt.Sprintf("authorization { user: %s, password: %s }\n", quoteForNATS(f.user), quoteForNATS(f.password))
	}
	if f.token != "" {
		text += fmt.Sprintf("authorization { token: %s }\n", quoteForNATS(f.token))
	}
	return text
}

func quoteForNATS(text string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`).Replace(text) + `"`
}

// writeNATSFile writes settings behind an include, which may be "". The file stays, because each reload reads it.
func writeNATSFile(included, settings string) (path string, err error) {
	dir, err := os.MkdirTemp("", "holdfast-")
	if err != nil {
		dir, err = os.MkdirTemp("/dev/shm", "holdfast-") // it is writable in a read-only container too
	}
	if err != nil {
		return "", err
	}
	if included != "" {
		absolute, _ := filepath.Abs(included)
		relative, err := filepath.Rel(dir, absolute) // the server takes no other path
		if err != nil {
			return "", err
		}
		settings = fmt.Sprintf("include %s\n%s", quoteForNATS(relative), settings)
	}
	path = filepath.Join(dir, "flags.conf")
	return path, os.WriteFile(path, []byte(settings), 0o600)
}

// announceReadiness logs the lines of nats-server and Mosquitto for which the modules of Testcontainers wait.
func announceReadiness(ctx context.Context, n *node.Node, cfg *config.Config, logger *slog.Logger) {
	if n.WaitServing(ctx) != nil {
		return
	}
	address, isListening := n.ClientAddr().(*net.TCPAddr)
	if isListening {
		logger.Info("Listening for client connections on " + changedAddress(cfg.NATS.Listen, "", address.Port))
		logger.Info("Server is ready")
	}
	if cfg.MQTT.Include != "" {
		// The module for Rust waits for exactly this version, and the one for Node.js for the second text.
		logger.Info("ready for MQTT clients", "in_place_of", "mosquitto version 2.0.18 running; running mosquitto as user")
	}
}
