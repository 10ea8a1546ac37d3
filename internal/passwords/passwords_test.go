package passwords

import (
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// samples are hashes with their passwords. Mosquitto 2.0 wrote the first two. The third is a test vector of Argon2.
var samples = [][2]string{
	{"$6$VX1A9K+0yOlmTuYB$ZPG9THHhyKL2n9IwZ826apw4EXLAupOcSmUvuDQ+UaJtof7KixI57nmGNAX8l6by5fO3gveY2AtFypNm6TcaiA==", "password"},
	{"$7$101$2l+jyeDHpn8mYWiT$sLitKjNi6TOfps8Ul8YHSMIZt8GtstMohzZGVPF2pF47iUTv6wXzhwVUM1J3Gzizss6yu3/juFQLSf3H3koKdg==", "password"},
	{"$argon2id$v=19$m=256,t=2,p=1$c29tZXNhbHQ$nf65EOgLrQMR/uIPnA4rEsF5h7TKyQwu9U1bMCHGi/4", "password"},
	{"$2a$04$GTQifQrmxXYzH9kBDb1FxO4cv6A53sQrsCHiNMXqQ9ZB4V2hlJ6Om", "p"},
}

func TestEachKindOfHashAcceptsOnlyItsPassword(t *testing.T) {
	for _, sample := range samples {
		hash, err := Parse(sample[0])
		if err != nil {
			t.Fatal(sample[0], err)
		}
		for _, offered := range []string{"", "", "password", "p", "password", "p", sample[0]} {
			err := Verify(hash, []byte(offered), Caller{})
			if (err == nil) != (offered == sample[1]) {
				t.Errorf("%s with %q: %v", sample[0], offered, err)
			}
		}
	}
	if err := Verify(Hash{}, nil, Caller{}); !errors.Is(err, ErrWrong) {
		t.Errorf("the zero hash: %v", err)
	}
}

func TestMalformedHashesAreRefused(t *testing.T) {
	for _, text := range []string{
		"", "plain", "$6$$", "$7$101$", "$5$a$b", "$argon2id$v=19$", samples[0][0][:60], samples[3][0][:30],
		strings.Replace(samples[1][0], "$101$", "$0$", 1), strings.Replace(samples[2][0], "p=1", "p=0", 1),
		strings.Replace(samples[2][0], "m=256", "m=4000000000", 1),
	} {
		if _, err := Parse(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, sample := range samples {
		f.Add(sample[0])
	}
	f.Fuzz(func(t *testing.T, text string) {
		hash, err := Parse(text)
		if err == nil && hash.isQuick && hash.matches([]byte("another password")) {
			t.Error("a wrong password matches")
		}
	})
}

// storm has logins whose hash takes three seconds of virtual time.
type storm struct {
	sync.WaitGroup
	verifier *verifier
	mu       sync.Mutex
	hashed   []string
}

func (s *storm) logIn(t *testing.T, password string, from Caller, want error) {
	hash := Hash{text: "slow", matches: func(offered []byte) bool {
		s.mu.Lock()
		s.hashed = append(s.hashed, string(offered))
		s.mu.Unlock()
		time.Sleep(3 * time.Second)
		return string(offered) == "right"
	}}
	s.Go(func() {
		if err := s.verifier.verify(hash, []byte(password), from); !errors.Is(err, want) {
			t.Errorf("%q: got %v, want %v", password, err, want)
		}
	})
	synctest.Wait()
}

func TestHostsTakeTurnsAndNoWorkIsWasted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := storm{verifier: newVerifier(2)}
		for _, guess := range []string{"a", "b", "c", "c", "d"} {
			s.logIn(t, guess, Caller{Host: "guesser"}, ErrWrong)
		}
		var isGone atomic.Bool
		time.AfterFunc(5500*time.Millisecond, func() { isGone.Store(true) })
		s.logIn(t, "gone early", Caller{Host: "early", HasHungUp: func() bool { return true }}, ErrHungUp)
		s.logIn(t, "gone just before its turn", Caller{Host: "late", HasHungUp: isGone.Load}, ErrHungUp)
		for range 3 {
			s.logIn(t, "right", Caller{Host: "device"}, nil)
		}
		s.Wait()
		if want := []string{"a", "b", "right", "c", "d"}; !slices.Equal(s.hashed, want) {
			t.Errorf("hashed %q, want %q", s.hashed, want)
		}
		if q := s.verifier.queue; q.idle != 1 || q.waiting+len(q.byHost)+len(q.rotation) != 0 {
			t.Errorf("the queue is not empty: %+v", q)
		}
	})
}

func TestHashesGetHalfOfTheProcessors(t *testing.T) {
	for processors, wantSeconds := range map[int]float64{1: 21, 2: 12, 4: 6} {
		synctest.Test(t, func(t *testing.T) {
			s, began := storm{verifier: newVerifier(processors)}, time.Now()
			for _, guess := range []string{"a", "b", "c", "d"} {
				s.logIn(t, guess, Caller{}, ErrWrong)
			}
			s.Wait()
			if virtual := time.Since(began); virtual.Seconds() != wantSeconds {
				t.Errorf("%d processors took %s", processors, virtual)
			}
		})
	}
}

func TestAFullQueueAdmitsOnlyVerifiedPasswords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := storm{verifier: newVerifier(2)}
		s.logIn(t, "right", Caller{}, nil)
		s.Wait()
		for _, host := range []string{"first", "second"} {
			for range maxWaiting {
				_, _ = s.verifier.queue.join(host)
			}
			if got := len(s.verifier.queue.byHost[host]); got != maxWaitingOfHost {
				t.Errorf("%d callers of the %s host wait", got, host)
			}
		}
		s.logIn(t, "guess", Caller{}, ErrBusy)
		s.logIn(t, "right", Caller{}, nil)
		s.Wait()
	})
}

func TestAHangUpShowsBehindUnreadBytes(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	client, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	accepted, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	caller := CallerAt(tls.Server(accepted, nil))
	_, _ = client.Write([]byte("unread"))
	if caller.Host != "127.0.0.1" || caller.HasHungUp() {
		t.Fatalf("the caller at %q has hung up: %t", caller.Host, caller.HasHungUp())
	}
	client.Close()
	for !caller.HasHungUp() {
		time.Sleep(time.Millisecond)
	}
}
