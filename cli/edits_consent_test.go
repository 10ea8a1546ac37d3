package cli

import (
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/wait"
)

func TestTheReloadOfADeploymentIsNoConsentToAnEmptyStart(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	e.start()
	e.fill(0)
	const waits = "the next start waits for its data"
	e.configure("store = 'moved'\n")
	awaitText(t, outputOf("check -c "+e.file), waits) // the record has seen the message
	expect(t, "step allow --config "+e.file, 0)
	for range 2 { // the second reload brings no new harm
		expect(t, "reload -c "+e.file, 0, waits)
		expect(t, "check -c "+e.file, exitFailed, waits)
	}
	expect(t, "reload --allow-loss -c "+e.file, 0)
	expect(t, "check -c "+e.file, 0)
}

func TestAnEditOfSubjectsThatAwaitsAMajorityStopsNoLaterReload(t *testing.T) {
	t.Parallel()
	members := inprocess.StartCluster(t, servers.Cluster{Tables: "[[stream]]\nname = 'ORDERS'\nsubjects = ['orders']\n"}, 3)
	nc := sure(nats.Connect(members.ClientURL(), nats.Timeout(generous)))
	defer nc.Close()
	wait.Until(t, generous, "the stream has a message", func() bool {
		_, err := sure(nc.JetStream()).Publish("orders", nil)
		return err == nil
	})
	file := members[0].File
	writeFile(t, file, strings.Replace(contentOf(file), "'orders'", "'order'", 1))
	const named = "no longer cover"
	awaitText(t, outputOf("check -c "+file), named) // a follower may lag
	expect(t, "reload -c "+file, exitFailed, named)
	expect(t, "reload --allow-loss -c "+file, 0, named)
	expect(t, "reload -c "+file, 0, named)
}
