package offline

import (
	"fmt"
	"io"

	"holdfast/wal"
)

// Compact makes the store's file in a folder that no node uses as small as what is
// in it, and writes to out how far it is.
func Compact(out io.Writer, folder string) error { return Access{}.Compact(out, folder) }

// Compact is the function Compact for a store that may be encrypted.
func (a Access) Compact(out io.Writer, folder string) error {
	// The compaction meets most causes of this error too, and explains them better.
	hasErased, dropErr := a.dropErased(folder)
	tenth := int64(-1)
	before, after, err := wal.Compact(folder, a.Keys, func(done, total int64) {
		if now := 10 * done / max(total, 1); now != tenth {
			tenth = now
			fmt.Fprintf(out, "%d of %d bytes (%d %%)\n", done, total, 10*now)
		}
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "compacted the store from %d to %d bytes\n", before, after)
	if dropErr != nil {
		return fmt.Errorf("the store may still have the bytes of erased messages: %w", dropErr)
	}
	if hasErased {
		fmt.Fprintln(out, "warning: the store still has the bytes of erased messages; start the node, "+
			"finish the erasures by taking a backup, and compact again")
	}
	return nil
}
