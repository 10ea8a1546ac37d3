package httpapi_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"holdfast/node/status/collect/clients"
	"holdfast/test/servers/mqttclient"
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

// The rule: pages of any size add up to all devices, whether they are connected, absent or gone.
func TestPagesOfDevicesAddUpToTheFleet(t *testing.T) {
	t.Parallel()
	r, address := startWithMQTT(t)
	random := rand.New(rand.NewPCG(1, 2))
	device(t, address, "admin", "", false).Leaves()
	users := map[string]string{"": "admin"}
	for _, number := range random.Perm(150)[:60] { // some names begin with others
		name, user := fmt.Sprint([]string{"a", "ä"}[number%2], number), []string{"admin", "sensor", "shop"}[random.IntN(3)]
		users[name] = user
		if c := device(t, address, user, name, random.IntN(2) == 0); random.IntN(2) == 0 {
			c.Leaves()
		}
	}
	for _, viewer := range []string{"admin", "sensor", "shop"} {
		for _, match := range []string{"", "1"} {
			var got, want []string
			for _, name := range slices.Sorted(maps.Keys(users)) {
				isVisible := users[name] == viewer || viewer == "admin" && users[name] == "sensor"
				if isVisible && (name == "" || strings.Contains(name, match)) { // a client without a name matches by its address
					want = append(want, name)
				}
			}
			c := r.as(viewer)
			for page := (clients.Page{Next: "0"}); page.Next != ""; {
				page = get[clients.Page](c, fmt.Sprintf("/v1/clients?match=%s&limit=%d&after=%s", match, 1+random.IntN(6), page.Next))
				for _, row := range page.Items {
					got = append(got, row.Name)
					alone := get[clients.Client](c, "/v1/clients/"+row.ID)
					equal(t, "the connections of "+row.Name, row.ConnectionCount, alone.ConnectionCount)
					equal(t, "a connection of "+row.Name, row.ConnectionCount > 0 || row.LastEnded != nil, true)
				}
			}
			equal(t, "the clients of "+viewer+" with "+match, fmt.Sprint(got), fmt.Sprint(want))
		}
	}
}

func BenchmarkAPageOfDevices(b *testing.B) {
	for _, devices := range []int{500, 5000} {
		b.Run(fmt.Sprint(devices), func(b *testing.B) {
			r, address := startWithMQTT(b)
			for i := range devices {
				mqttclient.Connect(b, address, mqttclient.Options{User: "admin", Password: "p", ID: fmt.Sprint("d", i), Persistent: true})
			}
			c := r.as("admin")
			c.expect(http.StatusOK, "GET /v1/clients", "") // it waits for the first rates
			for b.Loop() {
				c.expect(http.StatusOK, "GET /v1/clients", "")
			}
		})
	}
}
