package protocol

import (
	"strconv"
	"strings"
)

// A founding whose log is not empty has no Loss.SetAside. Its encoding may have one of these prefixes and a number in that place,
// so that older releases can decode it. They show that field only for an empty log. A prefix has a space, so it is in no
// member's name.
const (
	archivePrefix     = "archive "     // Founding.ArchiveDate
	unconfirmedPrefix = "unconfirmed " // Founding.Unconfirmed
)

func (f *Founding) setAsideText() string {
	switch {
	case f.FromArchive:
		return archivePrefix + strconv.FormatInt(f.ArchiveDate, 10)
	case f.Unconfirmed > 0:
		return unconfirmedPrefix + strconv.FormatUint(f.Unconfirmed, 10)
	}
	return f.Loss.SetAside
}

// readSetAsideText reverses setAsideText in a founding that was just decoded.
func (f *Founding) readSetAsideText() {
	if date, ok := numberAfter(archivePrefix, f.Loss.SetAside); ok {
		f.FromArchive = true
		f.ArchiveDate = date
		f.Loss.SetAside = ""
	}
	if count, ok := numberAfter(unconfirmedPrefix, f.Loss.SetAside); ok && count > 0 {
		f.Unconfirmed = uint64(count)
		f.Loss.SetAside = ""
	}
}

// numberAfter accepts only the shortest form of a number, so that encoding gives the same text again.
func numberAfter(prefix, text string) (number int64, ok bool) {
	digits, found := strings.CutPrefix(text, prefix)
	if !found {
		return 0, false
	}
	number, err := strconv.ParseInt(digits, 10, 64)
	return number, err == nil && strconv.FormatInt(number, 10) == digits
}
