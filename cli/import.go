package cli

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"holdfast/node/offline"
)

func importCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "import",
		Short: "Publish exported messages to a cluster",
		Long: `Publish the messages of "holdfast inspect --export" to a cluster. Pass all exports
of a cluster in one command, so that they are merged. An interrupted import
continues when you run it again.`,
		Example: `  holdfast import --file n1.jsonl --file n2.jsonl
  NATS_URL=nats://app:PASSWORD@10.0.0.1:4222 holdfast import --account APP --file n1.jsonl`,
	}
	connect := serverFlags(cmd)
	names := cmd.Flags().StringArray("file", nil, "an export `FILE`; repeat the flag for several; - or no flag reads standard input")
	var choice offline.Choice
	cmd.Flags().StringVar(&choice.Account, "account", "", "import only the streams of this `ACCOUNT`; the default account is $G")
	cmd.Flags().StringVar(&choice.Stream, "stream", "*", "the `NAME` of the stream to import; * imports all streams except MQTT sessions")
	cmd.Flags().BoolVar(&choice.Add, "add", false, "append to streams that already hold other messages; skip the messages that a stream never lost")
	cmd.Flags().BoolVar(&choice.Purged, "purged", false, "like --add, but also append the messages that a stream has removed, unless that would undo newer ones")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if len(*names) == 0 {
			*names = []string{"-"}
		}
		var files []*os.File
		for _, name := range *names {
			f := os.Stdin
			if name != "-" {
				var err error
				if f, err = os.Open(name); err != nil {
					return err
				}
				defer f.Close()
			}
			files = append(files, f)
		}
		nc, err := connect(nats.NoReconnect())
		if err != nil {
			return err
		}
		defer nc.Close()
		ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		context.AfterFunc(ctx, stop) // a second signal ends the process at once
		return offline.Import(ctx, cmd.OutOrStdout(), offline.Merge(files), nc, choice)
	}
	return cmd
}
