package cli

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"holdfast/internal/host/atomicfile"
	"holdfast/node/offline"
)

func inspectCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "inspect",
		Short: "List the streams of a store, or export its messages",
		Long: `List the streams of a stopped or quarantined store, even a corrupt one. With
--export, write the messages as JSON lines, which "holdfast import" reads.`,
		Example: `  holdfast inspect --store /var/lib/holdfast
  holdfast inspect --file QUARANTINED_FILE --stream ORDERS --export orders.jsonl`,
	}
	plain := cmd.Flags().Bool("plain", false, "allow the export of an encrypted store, although an export is not encrypted")
	file := cmd.Flags().String("file", "", "read this store `FILE`, which may be quarantined or corrupt, instead of the current store")
	stream := cmd.Flags().String("stream", "*", "the `NAME` of the stream to export; * exports all streams")
	export := cmd.Flags().String("export", "", "write the messages to `FILE` as one JSON object per line; - is standard output")
	return onStore(cmd, func(a offline.Access, out io.Writer, dir string) error {
		switch a.PlainExport = *plain; *export {
		case "":
			return a.Inspect(out, dir, *file, *stream, nil)
		case "-":
			return a.Inspect(cmd.ErrOrStderr(), dir, *file, *stream, out)
		}
		return writeAtomically(*export, func(to io.Writer) error { return a.Inspect(out, dir, *file, *stream, to) })
	})
}

// writeAtomically creates a file that gets its name only when it is complete, because a reader
// cannot tell a truncated file from a complete one. Until then the file is FILE.part, which
// also stops a second command that writes the same name.
func writeAtomically(name string, write func(to io.Writer) error) error {
	part := name + ".part"
	to, err := os.OpenFile(part, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, os.ErrExist) {
		return fmt.Errorf("%w: another command is writing it, or was interrupted; if it was interrupted, remove the file", err)
	}
	if err != nil {
		return err
	}
	if _, err = os.Lstat(name); err == nil {
		err = fmt.Errorf("%s: %w; remove it, or name another file", name, os.ErrExist)
	} else if errors.Is(err, os.ErrNotExist) {
		err = write(to)
	}
	return atomicfile.Finish(to, name, err)
}
