package main

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"

	"holdfast/test/servers"
)

// keyed is Holdfast with an encrypted store. It runs only if -only names it.
var keyed = &servers.Target{
	Name: "keyed", Title: "Holdfast with a store key", Source: servers.Targets[0].Source,
	Configure: func(c *servers.Cluster, m *servers.Member) ([]string, error) {
		arguments, err := servers.Targets[0].Configure(c, m)
		if err != nil {
			return nil, err
		}
		file := arguments[len(arguments)-1]
		configuration, err := os.ReadFile(file)
		return arguments, errors.Join(err,
			os.WriteFile(filepath.Join(m.Folder, "store.key"), []byte(rand.Text()+rand.Text()), 0o600),
			os.WriteFile(file, append([]byte("store_key_file = \"store.key\"\n"), configuration...), 0o600))
	},
}
