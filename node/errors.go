package node

import (
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"

	"holdfast/internal/host/container"
	"holdfast/node/member"
	"holdfast/wal"
)

// ErrRefused is wrapped by the error of a node that must not run: another live process has its
// name or its store, the store's key is wrong or missing, or the members disagree about the
// membership. A restart does not help; an operator has to act.
var ErrRefused = errors.New("refused")

// refusal wraps an error in ErrRefused if a restart of the same program would meet it again.
func refusal(err error) error {
	if errors.Is(err, ErrRefused) {
		return err
	}
	for _, cause := range []error{wal.ErrForeign, wal.ErrUnknownFormat, wal.ErrKey, wal.ErrPlainQuarantine, member.ErrUnreadable} {
		if errors.Is(err, cause) {
			return fmt.Errorf("%w: %w", ErrRefused, err)
		}
	}
	return err
}

// advised adds the most likely cause and its remedy to a system error.
func advised(err error, name string) error {
	switch {
	case errors.Is(err, wal.ErrKey):
		return fmt.Errorf("%w; %s", err, keyAdvice)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("%w: this machine does not have that address; is this really member %s (`name` in the configuration)?", err, name)
	case errors.Is(err, syscall.EACCES) && errors.As(err, new(*net.OpError)):
		return fmt.Errorf("%w: a port below 1024 needs the capability CAP_NET_BIND_SERVICE; see \"A port below 1024\" in docs/operate/service.md", err)
	case errors.Is(err, syscall.EACCES) && container.IsInside():
		return fmt.Errorf("%w; the container runs as uid %d: keep its data in a named volume, "+
			"or give the mounted files to that uid with `chown -R`, or run the container as their owner with --user", err, os.Geteuid())
	case errors.Is(err, syscall.EROFS) && container.IsInside():
		return fmt.Errorf("%w; the container must write its store: mount a volume there, without :ro", err)
	case errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%w: the kernel remounts a disk read-only after errors, so check the kernel log; as a service, holdfast may write only below /var/lib/holdfast: mount the disk there, or add ReadWritePaths=-DIR with `systemctl edit holdfast`", err)
	case errors.Is(err, wal.ErrNoResources): // it names its remedy, and the disk is not full
	case errors.Is(err, wal.ErrDiskFull):
		return fmt.Errorf("%w: the store needs free space to start: free up space on its disk (while the node is stopped, you can move the files in the store's quarantine/ directory elsewhere), or, if `store_limit_mb` or the included `max_file_store` is set, raise it above the size of the store", err)
	}
	return err
}

var errEnded = errors.New("the node has stopped")
