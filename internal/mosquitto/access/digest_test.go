package access

import (
	"testing"

	"holdfast/internal/mosquitto/conf"
)

func TestMembersThatDifferInAnonymousLoginsHaveDifferentDigests(t *testing.T) {
	closed, _ := Load(&conf.Config{Listeners: []conf.Listener{{}}}, Options{})
	open, _ := Load(&conf.Config{Listeners: []conf.Listener{{Security: conf.Security{AllowsAnonymous: true}}}}, Options{})
	if closed.Digest == open.Digest {
		t.Errorf("both have the digest %q", open.Digest)
	}
}
