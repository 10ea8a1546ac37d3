package nodestatus

import (
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"holdfast/internal/host/printable"
	"holdfast/internal/sites/sitereport"
)

// Table returns a line for each row, and below them what the list lacks.
func (l *ClientList) Table(now time.Time) string {
	var b strings.Builder
	if len(l.Clients) == 0 {
		b.WriteString("no clients were found\n")
	} else {
		l.writeRows(&b, now)
	}
	if l.More > 0 {
		fmt.Fprintf(&b, "and %d more, which --limit 0 lists\n", l.More)
	}
	if l.Left > 0 {
		fmt.Fprintf(&b, "--all also lists %s left\n", counted(uint64(l.Left), "client that has", "clients that have"))
	}
	if len(l.Missing) > 0 {
		fmt.Fprintf(&b, "there is no response from %s, so the clients there are not listed\n", strings.Join(l.Missing, ", "))
	}
	return b.String()
}

func (l *ClientList) writeRows(b *strings.Builder, now time.Time) {
	severalAccounts := slices.ContainsFunc(l.Clients, func(c ClientRow) bool { return c.Account != l.Clients[0].Account })
	anyLimited := slices.ContainsFunc(l.Clients, func(c ClientRow) bool {
		return c.Traffic.RateLimit > 0 || c.Traffic.Slowed > 0 || c.Traffic.Dropped > 0
	})
	anyMissed := slices.ContainsFunc(l.Clients, func(c ClientRow) bool { return c.Traffic.Missed > 0 })
	table := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	writeLine := func(account, client string, traffic []string, missed string, limits []string) {
		if severalAccounts {
			client = account + "\t" + client
		}
		if anyMissed {
			traffic = append(traffic, missed)
		}
		if anyLimited {
			traffic = append(traffic, limits...)
		}
		fmt.Fprintf(table, "%s\t%s\n", client, strings.Join(traffic, "\t"))
	}
	writeLine("ACCOUNT", "NAME\tPROTOCOL\tUSER\tMEMBER\tADDRESS",
		[]string{"IN/S", "OUT/S", "IN", "OUT", "LAST MESSAGE"}, "MISSED", []string{"LIMIT", "SLOWED", "DROPPED"})
	for _, c := range l.Clients {
		client := strings.Join([]string{word(c.Name), c.Protocol, word(c.User), c.Member, c.place()}, "\t")
		t := c.Traffic
		last, limit := "-", "-"
		if !t.LastMessage.IsZero() {
			last = max(now.Sub(t.LastMessage), 0).Round(time.Second).String() + " ago"
		}
		if t.RateLimit > 0 {
			limit = fmt.Sprint(t.RateLimit, "/s")
		}
		writeLine(word(c.Account), client, []string{t.In.rate(), t.Out.rate(), t.In.total(), t.Out.total(), last},
			fmt.Sprint(t.Missed), []string{limit, fmt.Sprint(t.Slowed), fmt.Sprint(t.Dropped)})
	}
	table.Flush()
}

func (c *ClientRow) place() string {
	const maxAddressBytes = 120 // a Unix socket has a name that its client chose
	address := printable.Line(c.Address, maxAddressBytes)
	switch {
	case c.ConnectionCount == 0:
		return address + " (left)"
	case c.ConnectionCount > 1:
		return fmt.Sprintf("%s (and %d more)", address, c.ConnectionCount-1)
	}
	return address
}

func (f Flow) total() string {
	return withBytes(fmt.Sprint(f.Messages), int64(f.Bytes))
}

func (f Flow) rate() string {
	return withBytes(strings.TrimSuffix(fmt.Sprintf("%.1f", f.MessagesPerS), ".0"), int64(f.BytesPerS))
}

func withBytes(messages string, bytes int64) string {
	if bytes == 0 {
		return messages
	}
	return fmt.Sprintf("%s (%s)", messages, sitereport.FormatBytes(bytes))
}
