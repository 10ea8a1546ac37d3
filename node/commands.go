package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"syscall"
	"time"

	"holdfast/node/config"
	"holdfast/node/internal/recovery/backup"
	"holdfast/node/internal/status/bugreport"
	"holdfast/node/internal/status/monitorclient"
)

// ErrDeclined means that the operator did not confirm a command.
var ErrDeclined = monitorclient.ErrDeclined

// PrintStatus asks the monitor at HOST:PORT for its node's status and prints it.
func PrintStatus(w io.Writer, monitor string, asJSON bool) error {
	return monitorclient.PrintStatus(w, monitor, asJSON)
}

// CheckHealth returns nil if the node whose monitor is at HOST:PORT serves clients. Otherwise the
// error gives the reason.
func CheckHealth(monitor string) error { return monitorclient.CheckHealth(monitor) }

// ClientAddress returns the HOST:PORT on which the node with a monitor listens for clients.
func ClientAddress(monitor string) (string, error) { return monitorclient.FetchClientAddress(monitor) }

// RequestFound asks a node to found a lineage (rule P7). without names the absent members, if any,
// separated by commas. confirm receives the node's description of the effect and the risk; if it
// returns false, RequestFound returns ErrDeclined.
func RequestFound(w io.Writer, monitor, without string, confirm func(risk string) bool) error {
	return monitorclient.RequestFound(w, monitor, without, confirm)
}

// RequestDiscard asks a node to give up a store (rule P7). confirm works as for RequestFound.
func RequestDiscard(w io.Writer, monitor, store string, confirm func(risk string) bool) error {
	return monitorclient.RequestDiscard(w, monitor, store, confirm)
}

// PrintUpgrade asks the monitor at HOST:PORT for the cluster's level and the members' releases, and
// prints them.
func PrintUpgrade(w io.Writer, monitor string) error { return monitorclient.PrintUpgrade(w, monitor) }

// RequestFinalize asks a node to raise its cluster to the highest level of its release, and waits
// for that. confirm works as for RequestFound. The node refuses if MQTT sessions would lose messages.
func RequestFinalize(w io.Writer, monitor string, confirm func(risk string) bool) error {
	return monitorclient.RequestFinalize(w, monitor, false, confirm)
}

// RequestFinalizeWithLoss is like RequestFinalize, but lets MQTT sessions lose the messages that their queues cannot take.
func RequestFinalizeWithLoss(w io.Writer, monitor string, confirm func(risk string) bool) error {
	return monitorclient.RequestFinalize(w, monitor, true, confirm)
}

// WriteReport writes a compressed tar archive for a bug report, without messages and secrets. monitor is
// the node's HOST:PORT, and file is its configuration or "". profile is the length of the CPU profile, which
// is left out below one second. The node may be down: each returned line names parts that are missing, and why.
func WriteReport(ctx context.Context, w io.Writer, monitor, file string, profile time.Duration) (missing []string, err error) {
	return bugreport.Write(ctx, w, bugreport.Options{Version: Version, Monitor: monitor, Configuration: file, Profile: profile,
		Checks: []func(*config.Config){Check}})
}

// Backup asks the node whose monitor is at HOST:PORT for a backup, and writes it to a file. The file
// appears, or replaces an older one, only when it is complete. Progress goes to report. A node with
// an encrypted store refuses; see BackupOptions.
func Backup(ctx context.Context, report io.Writer, monitor, file string) error {
	return BackupOptions{}.Backup(ctx, report, monitor, file)
}

// BackupTo is like Backup for a pipe. After an error, w has a truncated backup, which no restore accepts.
func BackupTo(ctx context.Context, report io.Writer, monitor string, w io.Writer) error {
	return BackupOptions{}.BackupTo(ctx, report, monitor, w)
}

// BackupOptions say whether a backup is encrypted. A node with an encrypted store needs one of them.
type BackupOptions struct {
	// Recipients are public keys of age, and RecipientsFile has more of them. The secret key of any
	// one decrypts the backup.
	Recipients     []string
	RecipientsFile string
	// Plain asks for a backup that is not encrypted, if there is no recipient.
	Plain bool
	// AcceptWiped makes BackupToDir start a new chain if the cluster began anew with empty stores.
	AcceptWiped bool
	// KeepChains makes Backup rename the previous file in the same directory, if the cluster was restored or has lost data since.
	KeepChains bool
}

// Backup is the function Backup with these options.
func (o BackupOptions) Backup(ctx context.Context, report io.Writer, monitor, file string) error {
	if !o.KeepChains {
		return backup.WriteFile(file, func(w io.Writer) error { return o.BackupTo(ctx, report, monitor, w) }, report)
	}
	rotation := backup.OpenRotation(filepath.Dir(file), report)
	return rotation.Write(filepath.Base(file), func(w io.Writer) (backup.Header, error) {
		return o.download(ctx, report, monitor, w, rotation)
	})
}

// BackupTo is the function BackupTo with these options.
func (o BackupOptions) BackupTo(ctx context.Context, report io.Writer, monitor string, w io.Writer) error {
	_, err := o.download(ctx, report, monitor, w, nil)
	return err
}

// download writes a whole backup to w. rotation may be nil.
func (o BackupOptions) download(ctx context.Context, report io.Writer, monitor string, w io.Writer,
	rotation *backup.Rotation) (header backup.Header, err error) {
	recipients, err := backup.ParseRecipients(o.Recipients, o.RecipientsFile)
	if err != nil {
		return header, err
	}
	route := o.route(recipients)
	if rotation != nil {
		route = rotation.Route(route)
	}
	body, err := monitorclient.Download(ctx, monitor, route)
	if err != nil {
		return header, err
	}
	defer body.Close()
	if len(recipients) > 0 {
		fmt.Fprintf(report, "encrypting the backup; recipients: %d\n", len(recipients))
	}
	err = recipients.Encrypt(w, func(w io.Writer) (err error) {
		header, err = backup.Copy(w, body, report)
		return err
	})
	return header, err
}

// PrintLosses asks a node for the messages of which no member had a good copy, and prints them.
func PrintLosses(w io.Writer, monitor string) error { return monitorclient.PrintLosses(w, monitor) }

// RequestClearLosses ends the cluster's alarm about these messages, if confirm accepts their list.
func RequestClearLosses(w io.Writer, monitor string, confirm func(risk string) bool) error {
	return monitorclient.RequestClearLosses(w, monitor, confirm)
}

// RequestGiveUp has the corrupt messages declared lost whose repair waits for absent members, if confirm
// accepts the risk. Without has the names of these members, separated by commas.
func RequestGiveUp(w io.Writer, monitor, without string, confirm func(risk string) bool) error {
	return monitorclient.RequestGiveUp(w, monitor, without, confirm)
}

// BackupToDir adds a backup to a directory, and fetches only what the directory lacks. If keep is
// positive, it then removes all backups but the newest keep, and the last one of each earlier chain.
// An error leaves the earlier backups whole, but keep also applies if the disk is full.
func (o BackupOptions) BackupToDir(ctx context.Context, report io.Writer, monitor, path string, keep int) error {
	recipients, err := backup.ParseRecipients(o.Recipients, o.RecipientsFile)
	if err != nil {
		return err
	}
	dir, err := backup.CreateDir(ctx, path, report)
	if err != nil {
		return err
	}
	defer dir.Close()
	dir.AcceptWiped = o.AcceptWiped
	if len(recipients) > 0 {
		fmt.Fprintf(report, "encrypting the backup; recipients: %d\n", len(recipients))
	}
	err = dir.Add(recipients, func(body []byte) (io.ReadCloser, error) {
		return monitorclient.Post(ctx, monitor, o.route(recipients), body)
	})
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		err = fmt.Errorf("%w; free up space or lower --keep, and run the command again", err)
		if keep > 0 { // otherwise a lower number could never take effect
			err = errors.Join(err, dir.Prune(keep))
		}
	}
	if err != nil {
		return fmt.Errorf("no backup was added to %s: %w", path, err)
	}
	if keep > 0 {
		if err := dir.Prune(keep); err != nil {
			return fmt.Errorf("the backup is complete, but older files remain in %s: %w", path, err)
		}
	}
	return nil
}

func (o BackupOptions) route(recipients backup.Recipients) string {
	if o.Plain || len(recipients) > 0 {
		return backup.PlainPath
	}
	return backup.Path
}
