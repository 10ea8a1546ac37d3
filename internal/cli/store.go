package cli

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/nats-io/nats.go"

	"holdfast/node/config"
	"holdfast/node/offline"
)

// storeFlag adds --store to the flags of a command that reads a stopped store.
func storeFlag(flags *flag.FlagSet) *string {
	return flags.String("store", config.Default().Store, "store `DIR` of a stopped node")
}

// onStore returns a command whose only flag is --store.
func onStore(name string, do func(out io.Writer, store string) error) func(args []string) error {
	return func(args []string) error {
		flags := flag.NewFlagSet(name, flag.ExitOnError)
		store := storeFlag(flags)
		parse(flags, args, 0)
		return do(os.Stdout, *store)
	}
}

func inspect(args []string) error {
	flags := flag.NewFlagSet("inspect", flag.ExitOnError)
	store := storeFlag(flags)
	file := flags.String("file", "", "read this store `FILE`, which may be quarantined or corrupt, instead of the current store")
	stream := flags.String("stream", "*", "the stream to export; * exports all streams")
	export := flags.String("export", "", "write the messages to `FILE` as one JSON object per line; - is standard output")
	parse(flags, args, 0)
	switch *export {
	case "":
		return offline.Inspect(os.Stdout, *store, *file, *stream, nil)
	case "-":
		return offline.Inspect(os.Stderr, *store, *file, *stream, os.Stdout)
	}
	return writeAtomically(*export, func(to io.Writer) error {
		return offline.Inspect(os.Stdout, *store, *file, *stream, to)
	})
}

// writeAtomically creates a file that gets its name only when it is complete, because a reader
// cannot tell a truncated export from a complete one. Until then the file is FILE.part, which
// also stops a second export to the same name.
func writeAtomically(name string, write func(to io.Writer) error) error {
	part := name + ".part"
	to, err := os.OpenFile(part, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, os.ErrExist) {
		return fmt.Errorf("%w: another export is writing it, or was interrupted; if it was interrupted, remove the file", err)
	}
	if err != nil {
		return err
	}
	if _, err = os.Lstat(name); err == nil {
		err = &os.PathError{Op: "create", Path: name, Err: os.ErrExist}
	} else if errors.Is(err, os.ErrNotExist) {
		err = write(to)
	}
	if err == nil {
		err = to.Sync()
	}
	if err = errors.Join(err, to.Close()); err == nil {
		err = os.Rename(part, name)
	}
	if err != nil {
		err = errors.Join(err, os.Remove(part)) // the next attempt takes the same name
	}
	return err
}

func importExport(args []string) error {
	flags := flag.NewFlagSet("import", flag.ExitOnError)
	url := flags.String("server", "", "`URL` of a NATS server of the cluster, with user and password if required. The default is the environment variable NATS_URL, which other users cannot read, or else nats://"+config.DefaultListen)
	credentials := flags.String("creds", "", "NATS credentials `FILE`")
	certificate := flags.String("tlscert", "", "TLS client certificate `FILE` (PEM)")
	key := flags.String("tlskey", "", "its private key `FILE` (PEM)")
	authority := flags.String("tlsca", "", "CA certificate `FILE` (PEM) that signed the server's certificate, if the system does not trust that CA")
	var names []string
	flags.Func("file", "an export `FILE`; - or no flag reads standard input. Repeat --file to merge several exports: pass all exports of a cluster in one command", func(name string) error {
		names = append(names, name)
		return nil
	})
	account := flags.String("account", "", "import only the streams of this `ACCOUNT`; the default account is $G")
	stream := flags.String("stream", "*", "the stream to import; * imports all streams except MQTT sessions")
	add := flags.Bool("add", false, "append to streams that already hold other messages; skip the messages that a stream never lost")
	parse(flags, args, 0)
	options := []nats.Option{nats.Name("holdfast import")}
	if *credentials != "" {
		options = append(options, nats.UserCredentials(*credentials))
	}
	if *certificate != "" || *key != "" {
		options = append(options, nats.ClientCert(*certificate, *key))
	}
	if *authority != "" {
		options = append(options, nats.RootCAs(*authority))
	}
	if len(names) == 0 {
		names = []string{"-"}
	}
	var files []*os.File
	for _, name := range names {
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
	nc, err := nats.Connect(cmp.Or(*url, os.Getenv("NATS_URL"), "nats://"+config.DefaultListen), options...)
	if err != nil {
		return err
	}
	defer nc.Close()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	return offline.Import(ctx, os.Stdout, offline.Merge(files), nc, offline.Choice{Account: *account, Stream: *stream, Add: *add})
}
