package objects

import (
	"errors"
	"strings"
)

// Access says how a bucket is reached. Its fields are keys of the table [archive].
type Access struct {
	CredentialsFile, Endpoint, Region, CA string
	PathStyle                             bool
}

// IsURL tells a bucket from a directory.
func IsURL(place string) bool { return strings.Contains(place, "://") }

// Open returns the Store of a directory or a URL. It sends no request.
func Open(place string, access Access) (Store, error) {
	if IsURL(place) {
		return nil, errors.New("this build cannot reach a bucket")
	}
	return Dir{Path: place}, nil
}
