package httpapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"holdfast/node/status/collect/clients"
	"holdfast/test/wait"
)

func TestAUserSeesOnlyItsOwnTrafficOfAClientID(t *testing.T) {
	t.Parallel()
	r, address := startWithMQTT(t)
	sent := func(user string) (rows []string) {
		for _, c := range get[clients.Page](r.as(user), "/v1/clients").Items {
			rows = append(rows, fmt.Sprint(c.Name, " ", c.Traffic.In.Messages, c.Traffic.In.Bytes))
		}
		return rows
	}
	first := device(t, address, "admin", "valve", false)
	first.Publishes(1, "plant/a", "secret")
	second := device(t, address, "sensor", "valve", false) // each connection displaces the one before
	second.Publishes(1, "plant/a", "21")
	equal(t, "the administrator's list", fmt.Sprint(sent("admin")), "[valve 2 8]")
	equal(t, "the sensor's list", fmt.Sprint(sent("sensor")), "[valve 1 2]")
	device(t, address, "sensor", "valve", false).Publishes(1, "plant/a", "22")
	equal(t, "the sensor's list after a reconnect", fmt.Sprint(sent("sensor")), "[valve 2 4]")
	equal(t, "another account's list", len(sent("shop")), 0)
}

func TestAUserSeesOnlyItsOwnFiltersOfASession(t *testing.T) {
	t.Parallel()
	r, address := startWithMQTT(t)
	device(t, address, "sensor", "valve", true).Leaves() // the owner is no stranger
	device(t, address, "admin", "valve", true).Subscribes(1, "payroll/#").Leaves()
	device(t, address, "sensor", "valve", true).Subscribes(1, "plant/a")
	id := get[clients.Page](r.as("sensor"), "/v1/clients").Items[0].ID
	wait.Until(t, timeout, "the count of the forbidden filter", func() bool {
		return strings.Contains(r.as("sensor").expect(http.StatusOK, "GET /v1/clients/"+id, "").body, "forbidden_filter")
	})
	for _, request := range []string{"GET /v1/clients", "GET /v1/clients/" + id} {
		contains(t, r.as("admin").expect(http.StatusOK, request, "").body, "payroll/#")
		body := r.as("sensor").expect(http.StatusOK, request, "").body
		contains(t, body, "plant/a")
		if strings.Contains(body, "payroll") {
			t.Errorf("%s shows another user's filter: %s", request, body)
		}
	}
}

func TestAStrangersSessionIsListedBesideTheOneThatItCouldNotErase(t *testing.T) {
	t.Parallel()
	r, address := startWithMQTT(t)
	device(t, address, "admin", "valve", true).Subscribes(1, "plant/#").Leaves()
	device(t, address, "admin", "sender", false).Publishes(1, "plant/secret/a", "1")
	device(t, address, "sensor", "valve", false) // it may not read that message
	r.as("sensor").awaitClients("mqtt valve$user:sensor sensor: 1, 0 queued\n")
	device(t, address, "admin", "valve", true).Gets("plant/secret/a 1")
}
