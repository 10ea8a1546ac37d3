package demo

import (
	"fmt"
	"math/rand/v2"

	"holdfast/internal/host/ports"
)

// The demo's ports lie below 32768. From there on, Linux gives ports to outgoing connections and to listeners on port 0.
// One of those could take a node's port before the node starts, or while it is down.
const (
	firstPort = 20000
	portCount = 12000
)

// freeAddresses finds loopback addresses that nobody listens on. It begins at a random port, so that two demos can run at once.
func freeAddresses(count int) (addresses []string, err error) {
	offset := rand.IntN(portCount)
	for i := 0; i < portCount && len(addresses) < count; i++ {
		address := fmt.Sprint("127.0.0.1:", firstPort+(offset+i)%portCount)
		err = ports.Try(address)
		if err == nil {
			addresses = append(addresses, address)
		}
	}
	if len(addresses) < count {
		return nil, fmt.Errorf("the demo needs %d free ports from %d on: %w", count, firstPort, err)
	}
	return addresses, nil
}
