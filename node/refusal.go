package node

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"holdfast/mesh/transport"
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
		return fmt.Errorf("%w: a port below 1024 needs the capability CAP_NET_BIND_SERVICE; see \"A port below 1024\" in docs/service.md", err)
	case errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%w: the kernel remounts a disk read-only after errors, so check the kernel log; as a service, holdfast may write only below /var/lib/holdfast: mount the disk there, or add the directory to ReadWritePaths= with `systemctl edit holdfast`", err)
	case errors.Is(err, wal.ErrDiskFull):
		return fmt.Errorf("%w: the store needs free space to start: free up space on its disk (while the node is stopped, you can move the files in the store's quarantine/ directory elsewhere), or, if `store_limit_mb` or the included `max_file_store` is set, raise it above the size of the store", err)
	}
	return err
}

// lastRefusal records why this node and another member do not accept each other.
type lastRefusal struct {
	cause *transport.RefusedError
	at    time.Time
}

// refusalLasts is how long the status shows a refusal. Both members keep dialling, so a refusal
// that still applies is renewed in that time.
const refusalLasts = 10 * time.Second

// isDisowned reports whether this node has data and no leader, and half of the members refuse it as
// unknown. A removed member that restarts hears no more than that. One wrong file is not enough.
func (n *Node) isDisowned() bool {
	if raft, holding := n.member.Raft(); !holding || raft.Leader.Name != "" {
		return false
	}
	members, refusing := n.member.Members(), 0
	for _, name := range members {
		r, refused := n.refusals[name]
		if refused && r.cause.Reason == transport.ReasonUnknown && r.cause.Member == n.config.Name && time.Since(r.at) < refusalLasts {
			refusing++
		}
	}
	return 2*refusing >= len(members)
}

// refused handles a refused hello on the mesh. It ends the node if the refusal means that this
// process must not run.
func (n *Node) refused(during *session, refusal *transport.RefusedError) {
	n.mail.call(func() {
		if n.environment.session != during {
			return // the refusal concerns the store of an earlier session
		}
		n.refusals[refusal.Peer] = lastRefusal{refusal, time.Now()}
		n.member.Outsider([]byte(refusal.Status))
		n.member.Refused(cmp.Or(refusal.Peer, refusal.Member)) // a node that was removed from the member list has no Peer name
		if refusal.Member != n.config.Name {
			return
		}
		switch refusal.Reason {
		case transport.ReasonDuplicate:
			if refusal.By != n.config.Name { // only a third member can tell which of two processes owns a name
				n.member.Stop(fmt.Errorf("%w: %w", ErrRefused, refusal))
			}
		case transport.ReasonRegressed:
			n.member.Regressed(refusal)
		}
	})
}
