// Package normalize fills in the defaults of a requested configuration, and makes the checks that
// depend on the request alone. It has no state.
//
// The front end calls it before it proposes a command. It uses checks of the NATS server, whose
// results may change with a dependency update, so Apply must never call it. The architecture test
// enforces that.
package normalize

import (
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/validate"
)

// Limits are the limits in the node's configuration. They apply before a command is proposed and
// never in Apply, because nodes may have different limits.
type Limits struct {
	MaxAckPending   int           // of a consumer; 0: no limit
	MaxRequestBatch int           // of a pull consumer; 0: no limit
	Duplicates      time.Duration // largest duplicate window; 0: no limit
	MaxFileStore    int64         // largest max_bytes of a stream with file storage; 0: no limit
}

// maxSubjectBytes bounds the total length of a list that validate.MaxSubjects bounds in number.
const maxSubjectBytes = 64 << 10

// maxSubject bounds the length of one subject or filter. Servers announce a subscription to each
// other in one line, and close the connection if the line is longer than 64 KiB.
const maxSubject = 32 << 10

// checkSubjects checks a list against these bounds. What names the list in the error.
func checkSubjects(what string, subjects []string) *server.ApiError {
	size := 0
	for _, subject := range subjects {
		if len(subject) > maxSubject {
			return validate.InvalidStream("one of %s has %d bytes, maximum allowed is %d", what, len(subject), maxSubject)
		}
		size += len(subject)
	}
	if len(subjects) > validate.MaxSubjects || size > maxSubjectBytes {
		return validate.InvalidStream("%s may be %d with %d bytes together, not %d with %d: use wildcards", what, validate.MaxSubjects, maxSubjectBytes, len(subjects), size)
	}
	return nil
}

// validAssetName reports whether name is valid for a stream or a consumer (isValidAssetName of the
// NATS server).
func validAssetName(name string) bool {
	return name != "" && !strings.ContainsAny(name, " \t\r\n\f.*>\\/")
}

func metadataSize(metadata map[string]string) int {
	size := 0
	for key, value := range metadata {
		size += len(key) + len(value)
	}
	return size
}
