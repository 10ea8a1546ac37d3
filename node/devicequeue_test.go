package node

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"holdfast/internal/mqtt/packet"
	"holdfast/node/mqtt/broker/device"
)

// The rule: each input is taken once. It overtakes only ends, and only if it is neither an end nor a CONNECT.
func TestOnlyTheTrafficOfConnectedDevicesOvertakesEnds(t *testing.T) {
	kinds := []device.Input{{Kind: device.Ended}, {Kind: device.Heard}, received(packet.Publish), received(packet.Connect)}
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		var q deviceQueue
		var waiting []deviceInput // the account is a serial number
		for turn := 0; turn < 20 || !q.isEmpty(); turn++ {
			var arrived []deviceInput
			for i := 0; turn < 20 && i < random.IntN(300); i++ {
				arrived = append(arrived, deviceInput{fmt.Sprint(turn, "/", i), kinds[random.IntN(1+random.IntN(len(kinds)))]})
			}
			waiting = append(waiting, arrived...)
			time := random.IntN(40)
			q.pass(arrived, func(in *deviceInput) bool {
				at := slices.IndexFunc(waiting, func(other deviceInput) bool { return other.account == in.account })
				mayOvertake := in.Kind == device.Heard || (in.Kind == device.Received && in.Packet.Type == packet.Publish)
				if at < 0 || slices.ContainsFunc(waiting[:at], func(other deviceInput) bool { return !mayOvertake || other.Kind != device.Ended }) {
					t.Fatalf("seed %d: %s came from place %d", seed, in.account, at)
				}
				waiting = slices.Delete(waiting, at, at+1)
				time--
				return time > 0
			})
			clear(arrived)
		}
		if len(waiting) > 0 {
			t.Fatalf("seed %d: %d inputs are lost", seed, len(waiting))
		}
	}
}

func received(kind packet.Type) device.Input {
	return device.Input{Kind: device.Received, Packet: packet.Packet{Type: kind}}
}

// BenchmarkBystanderOfADrop reports how many ends a publish waits for.
func BenchmarkBystanderOfADrop(b *testing.B) {
	for _, size := range []int{500, 5000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			arrived := append(slices.Repeat([]deviceInput{{Input: device.Input{Kind: device.Ended}}}, size), deviceInput{Input: received(packet.Publish)})
			ahead := 0
			for b.Loop() {
				var q deviceQueue
				ahead = -1
				q.pass(arrived, func(in *deviceInput) bool {
					ahead++
					return in.Kind == device.Ended
				})
			}
			b.ReportMetric(float64(ahead), "ends-ahead")
		})
	}
}
