package config

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"holdfast/internal/host/sitepath"
)

// variable matches $NAME, ${NAME}, ${NAME:-DEFAULT}, and $$, which stands for a dollar sign.
var variable = regexp.MustCompile(`\$(?:\$|([A-Za-z_]\w*)|\{([A-Za-z_]\w*)(:-[^}]*)?\})`)

// path turns the value of a path key into a path that is usable from the working directory. It
// returns "" after a complaint.
func (d *decoder) path(key, written string) string {
	file := d.source.fileOf(d.source.lines.of(key))
	locate := func(path string) string {
		if path == "" {
			return ""
		}
		return file.Find(path).Path
	}
	if key == "archive.dir" && strings.Contains(written, "://") {
		d.source.unusable(key, "archive.dir = %q is a URL, but must be a directory; for a bucket, write url = \"s3://BUCKET/PREFIX\" instead", written)
		return written
	}
	expanded, err := d.source.expand(trimBlanks(written))
	if expanded != written || err != nil {
		// The first release took every path literally. A node must not lose sight of its store.
		if _, missing := os.Lstat(locate(written)); missing == nil {
			d.source.note(key, "%s = %q is not expanded, because %q exists; stop the node and move it to where you meant it to be", key, written, locate(written))
			return locate(written)
		}
	}
	isDirectory := key == "store" || key == "archive.dir" || key == "record_dir" // the node creates it, and no site's directory has it
	if d.source.overrides.OtherMachine && isElsewhere(file.File, expanded, err) && (!isDirectory || err != nil) {
		d.source.leaveUnchecked(key, written)
		return written
	}
	if err != nil {
		d.source.unusable(key, "%s = %q: %v", key, written, err)
		return ""
	}
	if expanded == "" || isDirectory {
		return locate(expanded)
	}
	path := d.source.find(file.File, expanded).Path
	if !slices.Contains(publicFileKeys, withoutIndexes(key)) {
		d.source.secrets = append(d.source.secrets, path)
	}
	return path
}

// publicFileKeys name files without a secret. The file of any other key counts as a secret, so a new key is safe by default.
var publicFileKeys = []string{
	"backup_recipients_file", "nats.include", mosquittoKey, "nats.tls.cert", "cluster.tls.cert", "cluster.tls.ca", "archive.ca",
	"mqtt.bridge.ca", "mqtt.bridge.cert",
}

// SecretFiles returns the paths of the files with a key or a password that the TOML files name, also of missing ones.
// The TOML file with the hub's password is among them. It does not look into nats.include.
func (c *Config) SecretFiles() []string {
	paths := slices.Clone(c.source.secrets)
	if c.Hub != nil && c.Hub.Password != "" {
		file, _ := c.source.locate(c.source.lines.of("hub.password"))
		paths = append(paths, file)
	}
	return paths
}

// isElsewhere reports whether only the machine that a configuration is meant for can have a file: its path needs that
// machine's environment, or is absolute and leads to no file here. It takes the results of expand.
func isElsewhere(from sitepath.File, expanded string, unexpanded error) bool {
	return unexpanded != nil || (filepath.IsAbs(expanded) && !sitepath.Readable(from.Find(expanded).Path))
}

// expand replaces a leading ~ or ~USER, and environment variables.
func (s *source) expand(path string) (expanded string, err error) {
	home := ""
	if strings.HasPrefix(path, "~") {
		name, _, _ := strings.Cut(path[1:], "/")
		if home, err = homeOf(name); err != nil {
			return "", err
		}
		path = path[1+len(name):]
	}
	path = variable.ReplaceAllStringFunc(path, func(reference string) string {
		match := variable.FindStringSubmatch(reference)
		name := match[1] + match[2]
		if name == "" {
			return "$"
		}
		value := os.Getenv(name)
		if name == "STATE_DIRECTORY" && (value != "" || match[3] == "") { // a default in the file is meant for runs by hand
			value = s.stateDirectory()
		}
		if value == "" && match[3] == "" && err == nil {
			err = unsetError(name)
		}
		if value == "" {
			return strings.TrimPrefix(match[3], ":-")
		}
		return value
	})
	return home + path, err
}

func unsetError(name string) error {
	if name == "STATE_DIRECTORY" || name == "CREDENTIALS_DIRECTORY" {
		return fmt.Errorf("the environment variable %s is not set; systemd sets it only for the service, so set it yourself for a command that you run by hand", name)
	}
	return fmt.Errorf("the environment variable %s is not set; set it, or write $$ for a dollar sign", name)
}

// homeOf returns the home directory of an account, or of this process's account if name is "".
func homeOf(name string) (string, error) {
	lookup := func() (*user.User, error) { return user.Lookup(name) }
	if name == "" {
		if home, err := os.UserHomeDir(); err == nil {
			return home, nil
		}
		lookup = user.Current
	}
	account, err := lookup()
	if err != nil {
		return "", fmt.Errorf("cannot find the home directory: %w", err)
	}
	return account.HomeDir, nil
}
