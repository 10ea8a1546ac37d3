package container

import (
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/servers/mqttclient"
)

func TestTheImageStandsInForThatOfNATS(t *testing.T) {
	h := newHost(t)
	h.sh(load)
	jetStream := func() nats.JetStreamContext {
		h.sh("until podman logs holdfast 2>&1 | grep -q 'Server is ready'; do sleep 0.1; done")
		conn, err := nats.Connect("app:secret@"+h.address(4222), nats.Timeout(servers.Timeout))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(conn.Close)
		js, _ := conn.JetStream(nats.MaxWait(servers.Timeout))
		return js
	}
	h.sh(h.block("In place of the `nats` image", "-js"))
	if _, err := jetStream().AddStream(&nats.StreamConfig{Name: "KEPT"}); err != nil {
		t.Fatal(err)
	}
	h.shows("podman logs holdfast 2>&1", "Listening for client connections on 0.0.0.0:4222")

	h.write("nats.conf", "http_port: 8222\njetstream { store_dir: /data }\n")
	h.sh(`podman rm --force holdfast
		podman run -d --name holdfast --read-only --read-only-tmpfs=false -v holdfast:/data -v "$PWD/nats.conf:/nats.conf" \
			-p 127.0.0.1::4222 ` + image + " nats-server -DV -config /nats.conf --user app --pass secret")
	if _, err := jetStream().StreamInfo("KEPT"); err != nil {
		t.Fatal(err)
	}
	h.sh("podman healthcheck run holdfast")
}

func TestTheImageStandsInForThatOfMosquitto(t *testing.T) {
	h := newHost(t)
	h.sh(load + "; mkdir -p mosquitto/config mosquitto/data")
	h.sh("cp '" + servers.ModuleRoot() + "/internal/mosquitto/database/testdata/mosquitto.db' mosquitto/data")
	h.write("mosquitto/config/mosquitto.conf",
		"listener 1883\nallow_anonymous true\npersistence true\npersistence_location /mosquitto/data/\n")
	h.sh(h.block("In place of the `eclipse-mosquitto` image", "migrate"))
	mqttclient.Connect(t, h.address(1883), mqttclient.Options{ID: "reader"}).Subscribes(1, "state/#").Gets("state/door shut")

	h.sh(`podman rm --force --volumes holdfast
		podman run -d --name holdfast -v "$PWD/mosquitto:/mosquitto" -p 127.0.0.1::1883 ` + image + `
		podman exec holdfast holdfast health --wait 30s`)
	mqttclient.Connect(t, h.address(1883), mqttclient.Options{ID: "reader"}).Subscribes(1, "state/#").Gets("state/door shut")

	h.sh(`podman rm --force holdfast
		podman run -d --name holdfast -p 127.0.0.1::1883 ` + image + ` mosquitto -c /mosquitto-no-auth.conf
		until podman logs holdfast 2>&1 | grep -q 'mosquitto version 2.0.18 running'; do sleep 0.1; done`)
	mqttclient.Connect(t, h.address(1883), mqttclient.Options{ID: "reader"}).Subscribes(1, "state/#")
	h.shows("podman logs holdfast 2>&1", "ready for MQTT clients")
	h.shows("podman logs holdfast 2>&1", "running mosquitto as user")
}
