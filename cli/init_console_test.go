package cli

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/cli/internal/site"
)

func TestASecureSiteServesTheConsoleToItsUsers(t *testing.T) {
	t.Parallel()
	s := newSecureSite(t, 1)
	s.start()
	authority := x509.NewCertPool()
	authority.AppendCertsFromPEM([]byte(contentOf(filepath.Join(s.dir, site.AuthorityFile))))
	browser := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: authority}}, Timeout: generous}
	defer browser.CloseIdleConnections()
	password := strings.TrimSpace(contentOf(filepath.Join(s.dir, site.ClientsDir, "admin.password")))
	for login, want := range map[string]int{"admin:" + password + "@": http.StatusOK, "admin:wrong@": http.StatusUnauthorized, "": http.StatusUnauthorized} {
		response := sure(browser.Get("https://" + login + s.nodes[0].HTTPAddr().String() + "/v1/streams"))
		_ = response.Body.Close() // only the status matters
		equal(t, "the status for "+login, response.StatusCode, want)
	}
}
