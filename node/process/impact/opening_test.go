package impact

import (
	"testing"

	"holdfast/node/embedding/natsembed"
)

func TestRemovingMosquittosFilesOpensNATSOnlyWithConsent(t *testing.T) {
	closed := &Proposal{MosquittoFiles: []string{"mosquitto.conf"}}
	for login, needsConsent := range map[string]bool{"": true, "admin": false} {
		c := comparison{started: closed, applied: closed, next: &Proposal{Entrances: natsembed.Entrances{Logins: map[string]string{login: ""}}}}
		if harms := c.harmsOfOpening(); (len(harms) == 1 && harms[0].NeedsConsent()) != needsConsent {
			t.Errorf("with the login %q, the harms are %v", login, harms)
		}
	}
}
