package site

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"holdfast/internal/host/sitepath"
	"holdfast/node/config"
)

// ContextFile returns the path of a user's context for the nats command. It has the plain password.
func (s *Site) ContextFile(user string) string { return s.path(ClientsDir, user+".json") }

// previousSuffix follows the user's name in the files of its old login, from a change of its password until the end of
// that change. The machines refuse the new login before they have the new files.
const previousSuffix = ".previous"

var clientExtensions = []string{".password", ".json"}

// PreviousContext returns the path of the context with a user's old login, or "".
func (s *Site) PreviousContext(user string) string {
	if path := s.ContextFile(user + previousSuffix); sitepath.Exists(path) {
		return path
	}
	return ""
}

// previousFiles returns copies of the password and the context of a user.
func (s *Site) previousFiles(user string) (files []file, err error) {
	for _, extension := range clientExtensions {
		content, err := os.ReadFile(s.path(ClientsDir, user+extension))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		files = append(files, file{path: s.path(ClientsDir, user+previousSuffix+extension), content: content, mode: private})
	}
	return files, nil
}

// RemovePreviousLogin removes the files of a user's old login.
func (s *Site) RemovePreviousLogin(user string) error { return s.removeLogin(user + previousSuffix) }

// RemoveClient removes the files of all logins of a user.
func (s *Site) RemoveClient(user string) error {
	return errors.Join(s.removeLogin(user), s.RemovePreviousLogin(user))
}

func (s *Site) removeLogin(name string) error {
	for _, extension := range clientExtensions {
		err := os.Remove(s.path(ClientsDir, name+extension))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// contextKeys returns the keys of a context that follow from the member list and from the place of the directory.
func (s *Site) contextKeys() (map[string]any, error) {
	var preferred, others []string
	for _, m := range s.Members {
		own, err := s.settingsOf(m)
		switch {
		case err != nil:
			return nil, err
		case own.clients == "" || m.Leaving:
		case own.avoids:
			others = append(others, "tls://"+own.clients)
		default:
			preferred = append(preferred, "tls://"+own.clients)
		}
	}
	if len(preferred) == 0 {
		preferred = others
	}
	authority, err := filepath.Abs(s.path(AuthorityFile)) // the nats command starts a relative path at its working directory
	return map[string]any{"url": strings.Join(preferred, ","), "ca": authority}, err
}

// clientFiles returns the password and the context of a user.
func (s *Site) clientFiles(u *config.User, password string) ([]file, error) {
	context, err := s.contextKeys()
	if err != nil {
		return nil, err
	}
	context["description"] = fmt.Sprintf("user %s of the Holdfast cluster %s", u.Name, s.Cluster)
	logins := u.Logins()
	context["user"], context["password"], context["inbox_prefix"] = logins[len(logins)-1], password, u.InboxPrefix()
	return []file{s.passwordFile(u.Name, password), contextFile(s.ContextFile(u.Name), context)}, nil
}

func (s *Site) passwordFile(user, password string) file {
	return file{path: s.path(ClientsDir, user+".password"), content: []byte(password + "\n"), mode: private}
}

func contextFile(path string, context map[string]any) file {
	text, _ := json.MarshalIndent(context, "", "  ") // it has only strings and decoded JSON
	return file{path: path, content: append(text, '\n'), mode: private}
}

// planContexts renews the addresses and the authority's path in every context, and keeps its other keys.
func (s *Site) planContexts() ([]Step, error) {
	current, err := s.contextKeys()
	if err != nil {
		return nil, err
	}
	var files []file
	entries, _ := os.ReadDir(s.path(ClientsDir)) // the operator may keep the directory elsewhere
	for _, entry := range entries {
		if filepath.Ext(entry.Name()) != ".json" {
			continue
		}
		path := s.path(ClientsDir, entry.Name())
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		context := map[string]any{}
		if err := json.Unmarshal(text, &context); err != nil || context == nil {
			return nil, fmt.Errorf("%s is not a context of the nats command; repair it, or move it out of %s", path, filepath.Dir(path))
		}
		if context["url"] != current["url"] || context["ca"] != current["ca"] {
			maps.Copy(context, current)
			files = append(files, contextFile(path, context))
		}
	}
	if len(files) == 0 {
		return nil, nil
	}
	return []Step{{Text: fmt.Sprintf("point the contexts in %s to %s", s.path(ClientsDir), current["url"]), files: files}}, nil
}
