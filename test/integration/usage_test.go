package integration

import "testing"

func TestTheStatusCountsTheClientsOfAllMembers(t *testing.T) {
	requireHoldfast(t)
	t.Parallel()
	site := newCluster(t, 3).configureAll(t, "", declaredStream)
	leader := site.startFormed(t)
	asked, other := site.others(leader)[0], site.others(leader)[1]
	newClient(t, leader).mustPublish("s", "reading")
	newClient(t, asked).mustPublish("s", "reading")
	asked.wantStatusText(t, "listening: NATS "+asked.clientAddress()+
		"\nclients: 2 NATS, on 3 of 3 members\ndata: 2 messages in 1 stream\nlast backup: none known\n", true)
	other.kill(t)
	asked.wantStatusText(t, "clients: 2 NATS, on 2 of 3 members\n", true)
}
