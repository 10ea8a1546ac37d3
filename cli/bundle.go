package cli

import (
	"fmt"
	"io"
	"net"
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"holdfast/cli/internal/deploy/bundle"
)

// bundleCommand has the two ends with which deploy passes a release from one member to another. The deploy of every
// later release calls them too.
func bundleCommand() *cobra.Command {
	offer := &cobra.Command{
		Use:   "offer CHECKSUM FILE",
		Short: "Serve a file until the input ends",
		Args:  cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			file, err := os.Open(args[1])
			if err != nil {
				return err
			}
			defer file.Close()
			info, err := file.Stat()
			if err != nil {
				return err
			}
			listener, err := net.Listen("tcp", ":"+bundle.Port)
			if err != nil {
				return err
			}
			defer listener.Close()
			go bundle.Serve(listener, args[0], io.NewSectionReader(file, 0, info.Size()))
			fmt.Fprintln(cmd.OutOrStdout(), "listening")
			_, err = io.Copy(io.Discard, cmd.InOrStdin())
			return err
		},
	}
	fetch := &cobra.Command{
		Use:   "fetch CHECKSUM BYTES ADDRESS",
		Short: "Print the file that another machine offers",
		Args:  cobra.ExactArgs(3),
		RunE: func(cmd *cobra.Command, args []string) error {
			size, err := strconv.ParseInt(args[1], 10, 64)
			if err != nil {
				return usagef("%q is no number of bytes", args[1])
			}
			return bundle.Fetch(cmd.Context(), args[2], args[0], size, cmd.OutOrStdout())
		},
	}
	prepare(offer)
	prepare(fetch)
	cmd := &cobra.Command{Use: "bundle", Short: "Pass a release on to another member, for deploy", Hidden: true}
	cmd.AddCommand(offer, fetch)
	return cmd
}
