package architecture

import (
	"go/ast"
	"go/parser"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

var loadSealed = sync.OnceValues(func() (*sealedLoader, error) { return newSealedLoader(module, filepath.Join("..", "..")) })

// TestStateMachineCallsNoThirdPartyCode: a dependency update cannot change what an entry means.
func TestStateMachineCallsNoThirdPartyCode(t *testing.T) {
	l, err := loadSealed()
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{sealedPackage, jsonPackage, "internal/heap", "internal/header"} {
		if !slices.ContainsFunc(l.packages, func(p listedPackage) bool { return p.ImportPath == module+"/"+want }) {
			t.Fatalf("the check does not cover %s", want)
		}
	}
	for _, p := range l.packages {
		files, err := l.parse(p)
		if err != nil {
			t.Fatal(err)
		}
		violations, err := l.check(p.ImportPath, files)
		if err != nil {
			t.Fatal(err)
		}
		for _, v := range violations {
			t.Error(v)
		}
	}
}

// TestSealedCheckFinds feeds the checker one way to depend on the NATS server at a time, and
// the nearest things that are allowed.
func TestSealedCheckFinds(t *testing.T) {
	l, err := loadSealed()
	if err != nil {
		t.Fatal(err)
	}
	const head = `package machine
		import ("encoding/json"; "fmt"; "slices"; "` + module + "/" + requestPackage + `"; "` + natsSchema + `")
		var _, _ = fmt.Sprint, slices.Clone[[]int]
		var _ server.StreamConfig
	`
	for _, test := range []struct{ name, apply, normalize, want string }{
		{"function", `var _ = server.SubjectsCollide("a", "b")`, ``, "uses server.SubjectsCollide"},
		{"function as a value", `var valid = server.IsValidPublishSubject`, ``, "uses server.IsValidPublishSubject"},
		{"method", `func f(c *server.StreamConfig) string { return c.Retention.String() }`, ``, "uses server.String"},
		{"method of an interface", `func f(t server.SubjectTransformer) string { return t.TransformSubject("a") }`, ``, "uses server.TransformSubject"},
		{"constant", `const most = server.StreamMaxReplicas`, ``, "uses server.StreamMaxReplicas"},
		{"variable", `var _ = server.ApiErrors`, ``, "uses server.ApiErrors"},
		{"JSON", `func f(v any) { json.Marshal(v) }`, ``, "uses json.Marshal"},
		{"formatting", `func f(c *server.StreamConfig) string { return fmt.Sprint(1, c.Storage) }`, ``, "passes a third-party type to fmt.Sprint"},
		{"formatting a field", `type t struct{ C []server.AckPolicy }; var _ = fmt.Sprint(t{})`, ``, "passes a third-party type to fmt.Sprint"},
		{"text of an error", `var _ = server.NewJSBadRequestError().Description`, ``, "reads Description of an API error"},
		{"through request checks", `var _ = a()`, `func a() bool { return b() }; func b() bool { return server.IsValidSubject("a") }`, "uses server.IsValidSubject"},
		{"method among request checks", ``, `type t int; func (t) b() bool { return server.IsValidSubject("a") }`, "uses server.IsValidSubject"},
		{"package of request checks", `var _ = normalize.ValidGroup("a")`, ``, "uses normalize.ValidGroup"},
		{"package of request checks through a wrapper", `var _ = a()`, `func a() bool { return normalize.ValidGroup("a") }`, "uses normalize.ValidGroup"},
		{"allowed: wrapper of a request check", ``, `func ValidGroup() bool { return normalize.ValidGroup("a") }`, ""},
		{"allowed: request check", ``, `func Normalize() bool { return server.IsValidSubject("a") }`, ""},
		{"allowed: data", `func f(c *server.StreamConfig) bool { return c.Storage == server.FileStorage && slices.Contains(c.Sources, nil) }`, ``, ""},
		{"allowed: response", `var _ = server.NewJSStreamStoreFailedError(server.ErrMaxMsgs)`, ``, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			var files []*ast.File
			for name, source := range map[string]string{"apply.go": test.apply, "normalize.go": test.normalize} {
				source = head + source
				if !strings.Contains(source, "json.") {
					source = strings.Replace(source, `"encoding/json";`, "", 1)
				}
				if !strings.Contains(source, "normalize.") {
					source = strings.Replace(source, `"`+module+"/"+requestPackage+`";`, "", 1)
				}
				file, err := parser.ParseFile(l.set, name, source, 0)
				if err != nil {
					t.Fatal(err)
				}
				files = append(files, file)
			}
			found, err := l.check(module+"/"+sealedPackage, files)
			if err != nil {
				t.Fatal(err)
			}
			if test.want == "" && len(found) != 0 || test.want != "" && (len(found) != 1 || !strings.Contains(found[0].Rule, test.want)) {
				t.Errorf("got %v, want %q", found, test.want)
			}
		})
	}
}

// TestOnlyTheMachineHasUnsealedFiles: a component cannot escape the check by the name of a file.
func TestOnlyTheMachineHasUnsealedFiles(t *testing.T) {
	l, err := loadSealed()
	if err != nil {
		t.Fatal(err)
	}
	file, err := parser.ParseFile(l.set, "normalize.go", `package part
		import "`+natsSchema+`"
		func Valid() bool { return server.IsValidSubject("a") }`, 0)
	if err != nil {
		t.Fatal(err)
	}
	if found, err := l.check(module+"/"+sealedPackage+"/internal/part", []*ast.File{file}); err != nil || len(found) != 1 {
		t.Errorf("got %v, %v; want one violation", found, err)
	}
}
