package webpage

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
)

func get(target string) *httptest.ResponseRecorder {
	mux, response := http.NewServeMux(), httptest.NewRecorder()
	Register(mux.Handle, "index.html", nil)
	mux.ServeHTTP(response, httptest.NewRequest(http.MethodGet, target, nil))
	return response
}

func TestThePagesLoadOnlyTheirOwnFiles(t *testing.T) {
	files, err := fs.ReadDir(static, "static")
	if err != nil {
		t.Fatal(err)
	}
	references, elsewhere := regexp.MustCompile(`(?:"page/|from "\./)(\w+\.\w+)"`), regexp.MustCompile(`\w+://[^\s"]+`)
	for _, file := range files {
		response := get("/page/" + file.Name())
		if header := response.Header(); header.Get("Content-Type") == "" || !strings.HasPrefix(header.Get("Content-Security-Policy"), "default-src 'none'") {
			t.Errorf("%s: %v", file.Name(), header)
		}
		for _, match := range references.FindAllStringSubmatch(response.Body.String(), -1) {
			if code := get("/page/" + match[1]).Code; code != http.StatusOK {
				t.Errorf("%s refers to %s: %d", file.Name(), match[1], code)
			}
		}
		for _, address := range elsewhere.FindAllString(response.Body.String(), -1) {
			if address != "http://www.w3.org/2000/svg" { // a namespace, which is never fetched
				t.Errorf("%s refers to %s", file.Name(), address)
			}
		}
	}
}
