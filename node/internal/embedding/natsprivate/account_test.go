package natsprivate

import (
	"bytes"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/test/wait"
)

// The server locks a client first and its account second. The other order can deadlock.
func TestSilenceHoldsNoAccountWhileItWaitsForAClient(t *testing.T) {
	s, err := server.NewServer(&server.Options{DontListen: true, NoLog: true, NoSigs: true})
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	defer s.Shutdown()
	system := s.SystemAccount()
	unlock := readLock(system)
	client := open(system, "clients").MapKeys()[0].Interface()
	unlock()

	var silencing sync.WaitGroup
	defer silencing.Wait()
	defer lock(client)()
	silencing.Go(func() { Silence(system, nil, true) })
	stacks := make([]byte, 1<<20)
	wait.Until(t, 10*time.Second, "Silence waits for the client", func() bool {
		return bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("(*client).Kind("))
	})
	mu := field[sync.RWMutex](system, "mu")
	wait.Until(t, 10*time.Second, "the account is unlocked", mu.TryLock)
	mu.Unlock()
}
