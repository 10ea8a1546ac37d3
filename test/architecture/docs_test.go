package architecture

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

var (
	testDeclaration = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Benchmark)[A-Z]\w*)\(`)
	testCitation    = regexp.MustCompile(`\b(?:Test|Fuzz|Benchmark)[A-Z]\w*`)
	// goFileCitation matches a Go file's path that is a whole code span. Prose such as "nats.go"
	// and patterns such as `*_test.go` do not match.
	goFileCitation = regexp.MustCompile("`([\\w./-]+\\.go)`")
	// pageCitation matches a page of the manual by its path from the root, with or without a heading.
	pageCitation = regexp.MustCompile(`docs/[\w/-]+\.md(?:#[\w-]+)?`)
	internalPage = regexp.MustCompile(`internals/[\w.-]*`)
	// linkTarget matches [text](target) and the definition [label]: target.
	linkTarget     = regexp.MustCompile(`(?m)(?:\]\(|^\[[^\]]+\]: +)([^\s)]+)`)
	fencedCode     = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	inlineCode     = regexp.MustCompile("`[^`]*`")
	headingLine    = regexp.MustCompile(`(?m)^#+ +(.*)$`)
	notInAnchor    = regexp.MustCompile(`[^\pL\pN _-]`)
	absoluteTarget = regexp.MustCompile(`^[a-z]+:`)
)

// docIndex holds a repository's Markdown pages and everything that they can refer to.
type docIndex struct {
	pages map[string]string // text by path
	paths map[string]bool   // files and directories
	names map[string]bool   // base names of these
	tests map[string]bool
}

func indexDocs(repository fs.FS) (*docIndex, error) {
	index := &docIndex{pages: map[string]string{}, paths: map[string]bool{}, names: map[string]bool{}, tests: map[string]bool{}}
	err := fs.WalkDir(repository, ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && (file == ".git" || file == ".tools") {
			return fs.SkipDir
		}
		index.paths[file], index.names[entry.Name()] = true, true
		isPage := strings.HasSuffix(file, ".md") || file == "Makefile" // whose targets name tests
		if !isPage && !strings.HasSuffix(file, "_test.go") {
			return nil
		}
		content, err := fs.ReadFile(repository, file)
		if isPage {
			index.pages[file] = string(content)
			return err
		}
		for _, match := range testDeclaration.FindAllSubmatch(content, -1) {
			index.tests[string(match[1])] = true
		}
		return err
	})
	return index, err
}

// brokenReferences lists the links, tests and Go files that a page cites and that do not exist.
// A Go file is cited by its path from the repository's root, or by its base name alone.
func (d *docIndex) brokenReferences() []string {
	var broken []string
	for page, text := range d.pages {
		for _, name := range testCitation.FindAllString(text, -1) {
			if !d.tests[name] {
				broken = append(broken, fmt.Sprintf("%s: no test %s", page, name))
			}
		}
		for _, match := range goFileCitation.FindAllStringSubmatch(text, -1) {
			if file := match[1]; !d.paths[path.Clean(file)] && !d.names[file] {
				broken = append(broken, fmt.Sprintf("%s: no file %s", page, file))
			}
		}
		prose := inlineCode.ReplaceAllString(fencedCode.ReplaceAllString(text, ""), "")
		for _, match := range linkTarget.FindAllStringSubmatch(prose, -1) {
			if target := match[1]; !absoluteTarget.MatchString(target) && !d.resolves(page, target) {
				broken = append(broken, fmt.Sprintf("%s: broken link %s", page, target))
			}
		}
	}
	slices.Sort(broken)
	return slices.Compact(broken)
}

// resolves reports whether a relative link leads to a file and, if it names a heading of a
// Markdown page, to that heading. Anchors follow GitHub's rule.
func (d *docIndex) resolves(page, target string) bool {
	file, anchor, _ := strings.Cut(target, "#")
	if file != "" {
		page = path.Join(path.Dir(page), file)
	}
	text, isPage := d.pages[page]
	if anchor == "" || !isPage {
		return d.paths[page]
	}
	headings := headingLine.FindAllStringSubmatch(fencedCode.ReplaceAllString(text, ""), -1)
	return slices.ContainsFunc(headings, func(heading []string) bool {
		return anchor == strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(heading[1]), ""), " ", "-")
	})
}

func TestDocsCiteOnlyWhatExists(t *testing.T) {
	index, err := indexDocs(os.DirFS("../.."))
	if err != nil {
		t.Fatal(err)
	}
	if index.pages["README.md"] == "" {
		t.Fatal("found no README.md: this is not the root of the repository")
	}
	for _, reference := range index.brokenReferences() {
		t.Error(reference)
	}
	rules, err := os.ReadFile("../../contrib/prometheus/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	for _, target := range pageCitation.FindAllString(string(rules), -1) {
		if !index.resolves("README.md", target) {
			t.Errorf("alerts.yml: broken link %s", target)
		}
	}
}

// TestUsersNeedNoInternals checks that no page for users links into docs/internals. The index lists those pages for
// contributors, and the page on performance names the one that says how to repeat its measurements from the source.
func TestUsersNeedNoInternals(t *testing.T) {
	pages, err := fs.Glob(os.DirFS("../.."), "docs/*/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("found no pages: %v", err)
	}
	for _, page := range append(pages, "README.md", "SECURITY.md", "config.example.toml") {
		text, err := os.ReadFile("../../" + page)
		if err != nil {
			t.Fatal(err)
		}
		for _, target := range internalPage.FindAllString(string(text), -1) {
			isMethod := page == "docs/reference/performance.md" && target == "internals/benchmarks.md"
			if !isMethod && path.Dir(page) != "docs/internals" {
				t.Errorf("%s sends users to %s; move what they need into their pages", page, target)
			}
		}
	}
}

func TestBrokenDocReferencesAreFound(t *testing.T) {
	index, err := indexDocs(fstest.MapFS{
		"wal/log_test.go": {Data: []byte("func TestKept(t *testing.T) {}\n")},
		"README.md":       {Data: []byte("## 7.5 A `full` disk\n```\n# comment\n[code](ignored.md)\n```\n")},
		"docs/good.md": {Data: []byte("# Top\n`TestKept` `wal/log_test.go` `log_test.go` nats.go `f[0](x)`\n" +
			"[a](../README.md#75-a-full-disk) [b](#top) [c](../wal/) [d](https://example.com/x.md)\n")},
		"docs/bad.md": {Data: []byte("`FuzzGone` `mesh/log_test.go` [a](README.md) [b](../README.md#comment)\n[c]: gone.md\n")},
	})
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"docs/bad.md: broken link ../README.md#comment",
		"docs/bad.md: broken link README.md",
		"docs/bad.md: broken link gone.md",
		"docs/bad.md: no file mesh/log_test.go",
		"docs/bad.md: no test FuzzGone",
	}
	if got := index.brokenReferences(); !slices.Equal(got, want) {
		t.Errorf("broken references:\n got %q\nwant %q", got, want)
	}
}
