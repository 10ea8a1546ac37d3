package cli

import (
	"context"
	"fmt"
	"io"
	"strings"

	"holdfast/node"
)

// printAddresses ends the start of a node in a terminal with the addresses to open.
func printAddresses(ctx context.Context, terminal io.Writer, n *node.Node) {
	if n.WaitServing(ctx) != nil {
		return
	}
	usage := n.Status().Usage
	if usage == nil { // the node is stopping
		return
	}
	var console string
	switch {
	case usage.HTTPHasTLS:
		console = "https://" + usage.HTTPAddress
	case usage.HTTPAddress != "":
		console = "http://" + usage.HTTPAddress
	}
	text := "\nHoldfast is ready. Ctrl-C stops it.\n"
	for _, row := range [][2]string{
		{"console", console},
		{"status page", "http://" + n.MonitorAddr().String()},
		{"NATS clients", usage.NATSAddress},
		{"MQTT devices", strings.Join(usage.MQTTAddresses, " and ")},
	} {
		if row[1] != "" {
			text += fmt.Sprintf("  %-14s%s\n", row[0], row[1])
		}
	}
	everyAddress := strings.NewReplacer("[::]:", "localhost:", " 0.0.0.0:", " localhost:", "/0.0.0.0:", "/localhost:")
	fmt.Fprintln(terminal, everyAddress.Replace(text))
}
