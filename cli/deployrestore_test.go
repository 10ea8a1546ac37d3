package cli

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"holdfast/cli/internal/deploy"
	"holdfast/cli/internal/site"
)

func TestDeployFindsTheSourceOfARestore(t *testing.T) {
	backup, err := filepath.Abs("../test/integration/testdata/backups/release-0.5-extensions.backup")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	if err := os.WriteFile("keys", []byte("aws_access_key_id = a\naws_secret_access_key = b\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	expect(t, "init --dir edge --secure --archive s3://backups/edge --s3-keys keys --s3-endpoint https://127.0.0.1:9000 a=10.0.0.1", 0)
	expect(t, "init --open --dir bare a=10.0.0.1", 0)
	locate := func(from string) (*siteRestore, deploy.Options, error) {
		cmd, options := &cobra.Command{}, deploy.Options{Directory: "edge", From: from}
		cmd.Flags().Bool("fetch", false, "")
		r := siteRestoreFlags(cmd)
		r.wanted = true
		t.Cleanup(r.close)
		err := r.apply(cmd, &options)
		return r, options, err
	}

	r, _, err := locate("")
	if a := r.archive; err != nil || a.Place != "s3://backups/edge" || a.Access.CredentialsFile != "edge/s3.secret" || a.IdentityFile != "edge/"+site.IdentityFile {
		t.Errorf("the site's own archive: got %+v with %+v, %v", a, a.Access, err)
	}
	for from, problem := range map[string]string{backup: "", backup + ".dir": "", "keys": "not a file of", "bare": "run `holdfast restore --archive bare --config edge/a/holdfast.toml --list`"} {
		_, options, err := locate(from)
		if err != nil {
			t.Fatal(err)
		}
		data, err := options.Restore(t.Context(), io.Discard)
		if problem != "" && (err == nil || !strings.Contains(err.Error(), problem)) {
			t.Errorf("%s: got %v, want %q", from, err, problem)
		}
		if problem == "" && (err != nil || data.Time.IsZero() || data.Level != 5) {
			t.Errorf("%s: got %+v, %v", from, data, err)
		}
	}

	// These are refused before the directory is opened.
	for flags, text := range map[string]string{
		"--time 2027-01-05T14:03:00Z":                       "--time needs --restore",
		"--restore --time yesterday":                        "a time with a zone",
		"--restore --via hub":                               "would end the uplink",
		"--restore --backup 1":                              "--backup needs --from",
		"--restore --from keys --time 2027-01-05T14:03:00Z": "keys is a backup",
	} {
		expect(t, "deploy --dir none "+flags, exitUsage, text)
	}
	expect(t, "deploy --dir none --restore --from absent", exitFailed, "copy the archive or the backup to this machine")
	expect(t, "deploy --dir bare --restore", exitFailed, "the site has no archive.url")
}
