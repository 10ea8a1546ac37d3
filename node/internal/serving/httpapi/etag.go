package httpapi

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"holdfast/internal/feature"
)

// An entity tag is "REVISION-GENERATION". A bucket that is recreated or restored uses its revisions again, but has
// another generation. A condition may also name a bare revision, which then stands for that revision of any generation.

// generation names the history of a bucket. It is "" if it is unknown.
type generation string

// generationOf asks for the generation of the bucket in the path.
func generationOf(r *request) (generation, error) {
	status, bucket := r.api.Status(), r.name("bucket")
	if status.Level < feature.BucketGenerations { // an older member would refuse the tag
		return "", nil
	}
	var g generation
	err := r.tryIfAllowed(streamInfoSubject(bucketPrefix+bucket), func(r *request) error {
		info, err := streamInfo(r, bucketPrefix+bucket)
		if err == nil {
			digest := sha256.Sum256(fmt.Append(nil, info.Created.UnixNano(), " ", status.Lineage))
			g = generation(fmt.Sprintf("%x", digest[:6]))
		}
		return err
	})
	// A write needs neither the permission to see the bucket, nor a bucket in this account.
	if err != nil && (forbidden(err) || lacksStream(r, "$KV."+bucket+"."+r.name("key"))) {
		return "", nil
	}
	return g, err
}

func (g generation) tag(revision uint64) string {
	if g == "" {
		return fmt.Sprintf(`"%d"`, revision)
	}
	return fmt.Sprintf(`"%d-%s"`, revision, g)
}

// revisionIn returns the revision that a strong tag names in this generation. The quotes are optional, because shells
// remove them.
func (g generation) revisionIn(tag string) (revision uint64, ok bool) {
	number, named, hasGeneration := strings.Cut(strings.Trim(strings.TrimSpace(tag), `"`), "-")
	revision, err := strconv.ParseUint(number, 10, 63)
	return revision, err == nil && (!hasGeneration || (g != "" && generation(named) == g))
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
