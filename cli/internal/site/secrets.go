package site

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"holdfast/internal/host/shell"
	"holdfast/internal/host/sitepath"
	"holdfast/internal/host/unit/unitpath"
	"holdfast/node/config"
)

// No secret gets into git unnoticed. The .gitignore has the usual names from the start, and the files that a command
// reads or writes as secrets. A plan adds Mosquitto's passwords and keys.
// The operator is warned of any other secret that a configuration names.

const ignoreFile = ".gitignore"

// secretPatterns match the usual names of files with keys and passwords, in the form of a .gitignore.
var secretPatterns = func() (patterns []string) {
	for _, dir := range secretDirectories() {
		patterns = append(patterns, "/"+dir+"/")
	}
	return append(slices.Compact(patterns), "/"+HubFile, "*.secret", "*.key", "*.credentials", "*.creds")
}()

// IsSecret reports whether every site's .gitignore leaves out the file with this name, in the site's directory or in
// that of a member. A configuration may name further secrets; see [Source].
func IsSecret(name string) bool { return matchesAny(secretPatterns, name) }

// LeftOut reports whether a clone of a site's directory lacks the file at a path: it has the usual name of a secret, or
// the .gitignore of the site or of the file's own directory names it. The file need not exist.
func LeftOut(siteDir, path string) bool {
	ofSite := slices.Concat(secretPatterns, ignoredIn(siteDir))
	return matchesAny(ofSite, nameIn(siteDir, path)) || matchesAny(ignoredIn(filepath.Dir(path)), filepath.Base(path))
}

// matchesAny knows the simple forms of a .gitignore. A pattern with a slash starts at the directory of that file.
func matchesAny(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		pattern = strings.TrimSuffix(pattern, "/")
		for path := name; path != "." && path != "/"; path = filepath.Dir(path) {
			compared := filepath.Base(path)
			if strings.Contains(pattern, "/") {
				compared = path
			}
			if matches, _ := filepath.Match(strings.TrimPrefix(pattern, "/"), compared); matches {
				return true
			}
		}
		return false
	})
}

// ignoredIn returns the lines of a directory's .gitignore, or nil if it has none.
func ignoredIn(dir string) []string {
	text, err := os.ReadFile(filepath.Join(dir, ignoreFile))
	if err != nil {
		return nil
	}
	return strings.Split(strings.ReplaceAll(string(text), "\r\n", "\n"), "\n")
}

var patternEscaper = strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`, " ", `\ `, "\n", "?")

// patternFor returns the line of a .gitignore that matches only one name.
func patternFor(name string) string { return "/" + patternEscaper.Replace(name) }

// nameIn returns the name of a file below a directory, or "" if it lies elsewhere.
func nameIn(dir, path string) string {
	dir, _ = filepath.Abs(dir)
	path, _ = filepath.Abs(path)
	if name, err := filepath.Rel(dir, path); err == nil && filepath.IsLocal(name) {
		return name
	}
	return ""
}

// Ignore keeps the usual keys and passwords of a directory out of git, and those of the given files that lie in it. It
// adds to a .gitignore that exists.
func Ignore(dir string, secrets ...string) error {
	path := filepath.Join(dir, ignoreFile)
	text, err := os.ReadFile(path)
	if err != nil && !os.IsNotExist(err) {
		return err
	}
	// A member's .deployed has the hashes of its secrets, and a previous version may be one of a secret.
	lines := slices.Concat(secretPatterns, []string{unitpath.RecordName, "*" + BackupSuffix})
	for _, secret := range secrets {
		if name := nameIn(dir, secret); secret != "" && name != "" && !matchesAny(lines, name) {
			lines = append(lines, patternFor(name))
		}
	}
	present := ignoredIn(dir)
	lines = slices.DeleteFunc(lines, func(line string) bool { return slices.Contains(present, line) })
	if len(lines) == 0 {
		return nil
	}
	if len(text) > 0 {
		text = append(text, '\n')
	}
	text = fmt.Appendf(text, "# Holdfast's keys and passwords. docs/operate/deploy.md says how to share them.\n%s\n", strings.Join(lines, "\n"))
	return file{path: path, content: text, mode: public}.write()
}

// planIgnored adds the passwords and keys of Mosquitto's listeners to an existing .gitignore. They have no usual names.
func (s *Site) planIgnored() []Step {
	path := s.path(ignoreFile)
	text, err := os.ReadFile(path)
	if err != nil {
		return nil
	}
	var names []string
	for _, secret := range s.mosquittoSecrets() {
		if name := nameIn(s.Dir, secret); name != "" && sitepath.IsFile(secret) && !matchesAny(ignoredIn(s.Dir), name) {
			names = append(names, name)
			text = append(text, "\n"+patternFor(name)...)
		}
	}
	if len(names) == 0 {
		return nil
	}
	extended := file{path: path, content: append(text, '\n'), mode: public}
	return []Step{{Text: "add " + strings.Join(names, ", ") + " to " + path, files: []file{extended}}}
}

func (s *Site) mosquittoSecrets() (paths []string) {
	for _, m := range s.Members {
		cfg, err := config.Peek(m.ConfigFile())
		if err != nil || cfg.Mosquitto() == nil { // the check reports an error
			continue
		}
		for _, l := range cfg.Mosquitto().Listeners {
			paths = slices.Concat(paths, l.PasswordFile.Paths, l.TLS.Key.Paths)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(paths)))
}

// natsSecret matches a setting in nats-server's syntax that names a file with a private key.
var natsSecret = regexp.MustCompile(`(?i)\b(?:key_file|key|creds|credentials)["']?\s*[:=]?\s*["']?(/[^\s"',;}\]]+)`)

// secretsOf returns the paths of the secrets that a configuration names, as far as it can be read.
func secretsOf(configFile string) []string {
	cfg, err := config.Peek(configFile)
	if err != nil {
		return nil
	}
	return secretsIn(configFile, cfg)
}

func secretsIn(configFile string, cfg *config.Config) []string {
	secrets, root := cfg.SecretFiles(), sitepath.Root(configFile)
	for _, text := range natsTexts(root, cfg) {
		for _, match := range natsSecret.FindAllStringSubmatch(text, -1) {
			secrets = append(secrets, root.Find(match[1]).Path)
		}
	}
	return secrets
}

// Secrets returns the paths of the secrets that the members' configurations name, and of the files in the directories
// of secrets. Some may be missing.
func (s *Site) Secrets() (paths []string) {
	for _, m := range s.Members {
		paths = append(paths, secretsOf(m.ConfigFile())...)
	}
	for _, dir := range secretDirectories() {
		entries, _ := os.ReadDir(s.path(dir)) // the operator may keep it elsewhere
		for _, entry := range entries {
			paths = append(paths, s.path(dir, entry.Name()))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(paths)))
}

// WarnOfSecrets prints a line for each directory with a secret of one member's configuration that git would take.
// It reads the file if cfg is nil.
func WarnOfSecrets(out io.Writer, configFile string, cfg *config.Config) {
	siteDir := filepath.Join(filepath.Dir(configFile), "..")
	if cfg == nil {
		warnOfSecrets(out, siteDir, secretsOf(configFile))
	} else {
		warnOfSecrets(out, siteDir, secretsIn(configFile, cfg))
	}
}

func warnOfSecrets(out io.Writer, siteDir string, secrets []string) {
	byDir := map[string][]string{}
	for _, path := range secrets {
		if info, err := os.Lstat(path); err == nil && info.Mode()&os.ModeSymlink != 0 { // git takes only the link's text
			path, _ = filepath.EvalSymlinks(path)
		}
		if sitepath.IsFile(path) {
			byDir[filepath.Dir(path)] = append(byDir[filepath.Dir(path)], filepath.Base(path))
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(byDir)) {
		var paths, patterns []string
		for _, name := range notIgnored(siteDir, dir, slices.Compact(slices.Sorted(slices.Values(byDir[dir])))) {
			paths, patterns = append(paths, shell.Path(filepath.Join(dir, name))), append(patterns, shell.Quote(patternFor(name)))
		}
		if len(paths) > 0 {
			fmt.Fprintf(out, "warning: git does not ignore the secrets in %s; run `printf '%%s\\n' '' %s >> %s`, "+
				"and if git has such a file already, remove it with `git rm --cached` and replace its secret\n",
				strings.Join(paths, ", "), strings.Join(patterns, " "), shell.Path(filepath.Join(dir, ignoreFile)))
		}
	}
}

// notIgnored returns those files of a directory that `git add -A` would take. Outside a repository, it predicts that
// for a site with a .gitignore, because many operators run `git init` last.
func notIgnored(siteDir, dir string, names []string) []string {
	if ignored, known := askGit(dir, names); known {
		return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(ignored, name) })
	}
	below, ofSite, ofDir := nameIn(siteDir, dir), ignoredIn(siteDir), ignoredIn(dir)
	if below == "" || ofSite == nil {
		return nil
	}
	return slices.DeleteFunc(names, func(name string) bool {
		return matchesAny(ofSite, filepath.Join(below, name)) || matchesAny(ofDir, name)
	})
}

// askGit returns the files that git ignores. A file that git tracks is not among them.
func askGit(dir string, names []string) (ignored []string, known bool) {
	above, _ := filepath.Abs(dir)
	for !sitepath.Exists(filepath.Join(above, ".git")) {
		if above == filepath.Dir(above) {
			return nil, false
		}
		above = filepath.Dir(above)
	}
	const noneIgnored = 1 // an exit code
	cmd := exec.Command("git", "-C", dir, "-c", "core.fsmonitor=", "check-ignore", "-z", "--stdin")
	cmd.Stdin = strings.NewReader(strings.Join(names, "\x00"))
	output, err := cmd.Output()
	exit, exited := errors.AsType[*exec.ExitError](err)
	return strings.Split(string(output), "\x00"), err == nil || (exited && exit.ExitCode() == noneIgnored)
}

// Explain adds the remedy to an error that says that a deployed directory lacks a key, as a git clone does.
func Explain(dir string, err error) error {
	if err == nil || !sitepath.Exists(filepath.Join(dir, HistoryFile)) {
		return err
	}
	for _, match := range missingFile.FindAllStringSubmatch(err.Error(), -1) {
		if matchesAny(slices.Concat(secretPatterns, ignoredIn(dir)), filepath.Base(match[1])) {
			return fmt.Errorf("%w\ngit leaves out keys and passwords; `holdfast deploy --fetch --from HOST` copies those that the machines have", err)
		}
	}
	return err
}

var missingFile = regexp.MustCompile(`(\S+): no such file`)

// planModes closes the secrets that everybody may read. A node would refuse them.
func (s *Site) planModes() []Step {
	others := s.NamedFiles()
	for _, m := range s.Members {
		entries, _ := os.ReadDir(m.Dir)
		for _, entry := range entries {
			others = append(others, m.path(entry.Name()))
		}
	}
	others = slices.DeleteFunc(others, func(path string) bool { return !IsSecret(filepath.Base(path)) })
	const tooOpen os.FileMode = 0o027
	var files []file
	for _, path := range append(s.Secrets(), others...) {
		// A file of this machine that a configuration names by its absolute path may have other readers.
		belongsHere := nameIn(s.Dir, path) != "" || slices.Contains(others, path)
		info, err := os.Stat(path)
		if err == nil && info.Mode().IsRegular() && info.Mode()&tooOpen != 0 && belongsHere {
			files = append(files, file{path: path, mode: private, modeOnly: true})
		}
	}
	if len(files) == 0 {
		return nil
	}
	return []Step{{Text: "close the keys and passwords in " + s.Dir + " to other users", files: files}}
}
