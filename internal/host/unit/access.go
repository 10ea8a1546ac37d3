package unit

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
)

// Account is the user and the group of the service.
const Account = "holdfast"

// MendedFiles are the patterns of the files in ConfigDirectory that the unit lets its group read, before each start and reload.
var MendedFiles = []string{"*.toml", "nats.conf", "nats.key", "nats.pem", "*.secret", "*.recipients"}

// Mends reports whether the unit makes a file readable for the caller, which has the service's account. That fails for a link
// into a directory which the account may not enter.
func Mends(file string) bool {
	_, err := os.Stat(file)
	return err == nil && slices.ContainsFunc(MendedFiles, func(pattern string) bool {
		matches, _ := filepath.Match(filepath.Join(ConfigDirectory(), pattern), file) // the patterns are valid
		return matches
	})
}

var changesRights = regexp.MustCompile(`(?m)^\s*(User|Group|SupplementaryGroups|BindPaths|BindReadOnlyPaths)\s*=|CAP_DAC_`)

// HasOtherRights reports whether a drop-in may let the service read files that Account cannot.
func HasOtherRights() bool { return changesRights.MatchString(readAll(dropIns)) }
