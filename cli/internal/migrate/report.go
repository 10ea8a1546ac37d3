package migrate

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"

	"github.com/schollz/progressbar/v3"
	"golang.org/x/term"
)

// showProgress reports the copied messages until the caller calls stop.
func showProgress(out io.Writer, jobs []*job) (stop func()) {
	var total uint64
	for _, j := range jobs {
		if j.err == nil {
			total += j.expected
		}
	}
	if total == 0 {
		return func() {}
	}
	interval, finish := 5*time.Second, func() error { return nil }
	show := func(copied uint64) {
		fmt.Fprintf(out, "copied %d of about %d messages (%d%%)\n", copied, total, 100*copied/total)
	}
	if file, ok := out.(*os.File); ok && term.IsTerminal(int(file.Fd())) {
		bar := progressbar.NewOptions64(int64(total), progressbar.OptionSetWriter(out), progressbar.OptionSetDescription("copying"),
			progressbar.OptionShowCount(), progressbar.OptionShowIts(), progressbar.OptionSetItsString("messages"), progressbar.OptionSetWidth(20))
		interval, finish = 100*time.Millisecond, bar.Clear
		show = func(copied uint64) { _ = bar.Set64(int64(min(copied, total-1))) } // a full bar would stay on the screen
	}
	ticker, stopping, stopped := time.NewTicker(interval), make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			select {
			case <-stopping:
				return
			case <-ticker.C:
				show(min(copiedMessages(jobs), total))
			}
		}
	}()
	return func() {
		ticker.Stop()
		close(stopping)
		<-stopped
		_ = finish()
	}
}

func copiedMessages(jobs []*job) (sum uint64) {
	for _, j := range jobs {
		sum += j.copied.Load()
	}
	return sum
}

// quoteIfUnprintable quotes text that has characters which a terminal would not simply show.
func quoteIfUnprintable(text string) string {
	if strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return strconv.Quote(text)
	}
	return text
}

func (j *job) failure() string {
	if errors.As(j.err, new(refusal)) {
		return "refused"
	}
	return "failed"
}

// printPlan prints what a run would do. It returns an error if the run would leave out a stream.
func printPlan(out io.Writer, jobs []*job) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "STREAM\tMESSAGES\tLAST SEQUENCE\tTO COPY\tACTION")
	failed := 0
	for _, j := range jobs {
		if j.err != nil {
			failed++
			fmt.Fprintf(table, "%s\t-\t-\t-\t%s\n", quoteIfUnprintable(j.name), j.failure())
			continue
		}
		fmt.Fprintf(table, "%s\t%d\t%d\t%d\t%s\n", quoteIfUnprintable(j.name), j.info.State.Msgs, j.info.State.LastSeq, j.expected, j.action)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	fmt.Fprintln(out)
	for _, j := range jobs {
		if j.err != nil {
			printDetails(out, j.name, j.err.Error())
		}
	}
	fmt.Fprintln(out, "This was a dry run. Nothing was changed.")
	if failed > 0 {
		return fmt.Errorf("%d of %d streams cannot be migrated", failed, len(jobs))
	}
	return nil
}

// maxDetails bounds the lines about one stream.
const maxDetails = 20

func printDetails(out io.Writer, stream string, lines ...string) {
	if len(lines) > maxDetails {
		lines = append(lines[:maxDetails:maxDetails], fmt.Sprintf("and %d more", len(lines)-maxDetails))
	}
	for _, line := range lines {
		fmt.Fprintf(out, "%s: %s\n", quoteIfUnprintable(stream), quoteIfUnprintable(line))
	}
}

// printOutcome prints the comparison. It returns an error unless all streams are equal.
func printOutcome(out io.Writer, jobs []*job, onlyAtTarget []string, took time.Duration) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "STREAM\tMESSAGES\tLAST SEQUENCE\tCONSUMERS\tCOPIED\tRESULT")
	unequal, moved := 0, false
	for _, j := range jobs {
		c, result := j.comparison, "equal"
		if j.err != nil {
			unequal++
			fmt.Fprintf(table, "%s\t-\t-\t-\t%d\t%s\n", quoteIfUnprintable(j.name), j.copied.Load(), j.failure())
			continue
		}
		if len(c.differences) > 0 {
			unequal, moved, result = unequal+1, moved || c.moved, "differs"
		}
		fmt.Fprintf(table, "%s\t%d / %d\t%d / %d\t%d / %d\t%d\t%s\n", quoteIfUnprintable(j.name), c.source.State.Msgs, c.target.State.Msgs,
			c.source.State.LastSeq, c.target.State.LastSeq, c.sourceConsumers, c.targetConsumers, j.copied.Load(), result)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	fmt.Fprintf(out, "\nPairs are source / target. Copied %d messages in %v.\n", copiedMessages(jobs), took.Round(time.Millisecond))
	for _, j := range jobs {
		if j.err != nil {
			printDetails(out, j.name, j.err.Error())
		} else {
			printDetails(out, j.name, slices.Concat(j.notes, j.comparison.notes, j.comparison.differences)...)
		}
	}
	for _, name := range onlyAtTarget {
		printDetails(out, name, "only the target has this stream, and it was left alone")
	}
	switch {
	case unequal == 0:
		fmt.Fprintf(out, "All %d streams are equal.\n", len(jobs))
		return nil
	case moved:
		return fmt.Errorf("%d of %d streams are not equal; the source is still in use, so stop its applications and run the command again", unequal, len(jobs))
	case slices.ContainsFunc(jobs, func(j *job) bool { return j.err != nil }):
		return fmt.Errorf("%d of %d streams are not equal; remove the causes above, and run the command again", unequal, len(jobs))
	}
	return fmt.Errorf("%d of %d streams are not equal; run the command again, and if a stream still differs, delete it at the target first", unequal, len(jobs))
}
