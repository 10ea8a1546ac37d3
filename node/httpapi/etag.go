package httpapi

import (
	"crypto/sha256"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// An entity tag is "REVISION-GENERATION". A bucket that is recreated or restored uses its revisions again, but has
// another generation. A request may also name a bare revision, which then stands for that revision of any generation.

// generation names the history of a bucket. It is "" if it is unknown.
type generation string

// generationOf asks for the generation of the bucket in the path.
func generationOf(r *request) (generation, error) {
	bucket := r.name("bucket")
	var g generation
	err := r.tryIfAllowed(streamInfoSubject(bucketPrefix+bucket), func(r *request) error {
		var info struct{ Created time.Time }
		err := r.ask(streamInfoSubject(bucketPrefix+bucket), nil, &info)
		if err == nil {
			g = generationAt(r, info.Created)
		}
		return err
	})
	// A write needs neither the permission to see the bucket, nor a bucket in this account.
	if err != nil && (forbidden(err) || lacksStream(r, "$KV."+bucket+"."+r.name("key"))) {
		return "", nil
	}
	return g, err
}

// generationAt returns the generation of a bucket that was created at that time.
func generationAt(r *request, created time.Time) generation {
	digest := sha256.Sum256(fmt.Append(nil, created.UnixNano(), " ", r.api.Status().Lineage))
	return generation(fmt.Sprintf("%x", digest[:6]))
}

// tag returns the entity tag of a revision in this generation.
func (g generation) tag(r *request, revision uint64) string {
	if g == "" || r.api.BareETags {
		return fmt.Sprintf(`"%d"`, revision)
	}
	return fmt.Sprintf(`"%d-%s"`, revision, g)
}

// splitTag returns the revision of a strong tag, and its generation or "". The quotes are optional, because shells
// remove them.
func splitTag(tag string) (revision uint64, named generation, ok bool) {
	number, suffix, hasGeneration := strings.Cut(strings.Trim(strings.TrimSpace(tag), `"`), "-")
	revision, err := strconv.ParseUint(number, 10, 63)
	return revision, generation(suffix), err == nil && hasGeneration == (suffix != "")
}

// revisionIn returns the revision that a strong tag names in this generation.
func (g generation) revisionIn(tag string) (revision uint64, ok bool) {
	revision, named, ok := splitTag(tag)
	return revision, ok && (named == "" || named == g)
}

// queriedRevision returns the revision that the query names by its number or its tag, or 0 without one.
func (g generation) queriedRevision(r *request) (uint64, error) {
	text := strings.Trim(strings.TrimPrefix(r.query("revision"), "W/"), `"`) // a proxy may have made the tag weak
	if r.query("revision") == "" {
		return 0, nil
	}
	if revision, _, ok := splitTag(text); !ok || revision == 0 {
		return 0, failf(http.StatusBadRequest, "revision is %q, but must be a number from 1 to %d, or the ETag of a key", text, int64(math.MaxInt64))
	}
	revision, ok := g.revisionIn(text)
	if !ok {
		return 0, failf(http.StatusNotFound, "the tag %q is not from this bucket, or the bucket was recreated or restored since; get the key again", text)
	}
	return revision, nil
}

// isIn reports whether a list of tags covers a revision of this generation.
func (g generation) isIn(list string, revision uint64) bool {
	return slices.ContainsFunc(strings.Split(list, ","), func(tag string) bool {
		named, ok := g.revisionIn(tag)
		return strings.TrimSpace(tag) == "*" || (ok && named == revision)
	})
}

// condition has the lists of tags in If-Match and If-None-Match.
type condition struct{ match, noneMatch string }

// conditionOf makes the tags of If-None-Match strong, because that header compares weakly (RFC 9110, 13.1.2).
func conditionOf(r *request) condition {
	list := func(name string) string { return strings.Join(r.http.Header.Values(name), ",") }
	return condition{list("If-Match"), strings.ReplaceAll(list("If-None-Match"), "W/", "")}
}
