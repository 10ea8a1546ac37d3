package sitelink

import "testing"

func TestAcksAreNoTunnel(t *testing.T) {
	for subject, want := range map[string]bool{
		TunnelOf("north").ToHub("id"):  true,
		"$JS.north.API.INFO":           false,
		"$JS.ACK.API.TUNNEL.1.2.3.4.5": false,
		"$JS.FC.API.TUNNEL.1":          false,
	} {
		if got := IsTunnel([]byte(subject)); got != want {
			t.Errorf("%s: got %t, want %t", subject, got, want)
		}
	}
}
