package deploy

import (
	"testing"
	"testing/synctest"
)

func TestANewSiteCannotGetASubjectWithAWildcardOfMQTTByMistake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const stream = "stream = [{ name = 'S', subjects = ['sensors/#'] }]\n"
		w := newWorld(t)
		w.configure(stream)
		w.refused(Options{}, "--allow-loss")
		w.shows(`write "sensors.>"`)
		w.must(w.deploy(Options{AllowLoss: true}))

		for _, m := range w.nodes {
			m.atStart, m.loaded = nil, nil // the subject is not new for stopped nodes either
		}
		w.configure(stream + "store_limit_mb = 900\n")
		w.must(w.deploy(Options{}))
	})
}
