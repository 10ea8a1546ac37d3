package cli

import (
	"path/filepath"
	"testing"
)

func TestCheckLeavesOutCredentialsOnlyIfSystemdHidesThem(t *testing.T) {
	hidden := filepath.Join(t.TempDir(), "hidden")
	certificates := writeFile(t, "nats.conf", "tls { cert_file: '"+hidden+"/cert', key_file: '"+hidden+"/key' }")
	for _, setting := range []string{
		"store_key_file = '$CREDENTIALS_DIRECTORY/key'",
		"cluster.secret_file = '${CREDENTIALS_DIRECTORY}/secret'",
		"cluster.tls = { cert = '$CREDENTIALS_DIRECTORY/cert', key = '$CREDENTIALS_DIRECTORY/key', ca = '$CREDENTIALS_DIRECTORY/ca' }",
		"nats.include = '$CREDENTIALS_DIRECTORY/nats.conf'",
		"nats.include = '" + certificates + "'",
	} {
		check := "check -c " + writeFile(t, "n1.toml", setting)
		t.Setenv("CREDENTIALS_DIRECTORY", hidden)
		t.Setenv("MAINPID", "")
		expect(t, check, exitFailed, hidden)

		t.Setenv("MAINPID", "4711")
		expect(t, check, 0, "the node checks them when it reloads")
		expect(t, "check -c "+writeFile(t, "n1.toml", setting+"\nlog.level = 'loud'"), exitFailed, "n1.toml:2: log.level")

		t.Setenv("CREDENTIALS_DIRECTORY", t.TempDir())
		expect(t, check, exitFailed, "no such file")
	}
}
