package passwords

import (
	"slices"
	"sync"
	"time"
)

const (
	maxWaiting = 1 << 14
	// maxWaitingOfHost is large, because all devices of a site may come through one proxy.
	maxWaitingOfHost = maxWaiting / 2
	// maxWorkers bounds the memory: Mosquitto's Argon2id takes 46 MiB for each.
	maxWorkers = 4
	// hangUpInterval is how often a waiting caller is looked at. A shorter wait never drops a caller, because a script
	// may send its login and a message, and close the connection without reading.
	hangUpInterval = time.Second
)

// queue gives turns to the hosts in rotation, and to the callers of one host in their order.
type queue struct {
	// rests is true on a single processor. The worker then pauses for as long as it has worked.
	rests bool

	mu       sync.Mutex
	idle     int // workers; 0 while somebody waits
	waiting  int
	byHost   map[string][]turn
	rotation []string // the keys of byHost
}

// A turn is closed when its caller has got a worker.
type turn chan struct{}

func newQueue(processors int) *queue {
	return &queue{rests: processors == 1, idle: min(max(processors/2, 1), maxWorkers), byHost: map[string][]turn{}}
}

// run waits for the caller's turn, and does the work in the caller's goroutine.
func (q *queue) run(from Caller, work func()) error {
	mine, err := q.join(from.Host)
	if err != nil {
		return err
	}
	stayed := await(mine, from)
	if !stayed {
		q.leave(from.Host, mine)
		return ErrHungUp
	}
	began := time.Now()
	work()
	if q.rests {
		time.AfterFunc(time.Since(began), q.release)
	} else {
		q.release()
	}
	return nil
}

func await(mine turn, from Caller) (stayed bool) {
	joined := time.Now()
	ticker := time.NewTicker(hangUpInterval)
	defer ticker.Stop()
	for {
		select {
		case <-mine:
			return time.Since(joined) < hangUpInterval || !from.hasHungUp()
		case <-ticker.C:
			if from.hasHungUp() {
				return false
			}
		}
	}
}

func (q *queue) join(host string) (turn, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	ahead := q.byHost[host]
	if q.waiting >= maxWaiting || len(ahead) >= maxWaitingOfHost {
		return nil, ErrBusy
	}
	if len(ahead) == 0 {
		q.rotation = append(q.rotation, host)
	}
	mine := make(turn)
	q.byHost[host] = append(ahead, mine)
	q.waiting++
	q.dispatch()
	return mine, nil
}

// leave gives up a turn, which may have come already.
func (q *queue) leave(host string, mine turn) {
	q.mu.Lock()
	defer q.mu.Unlock()
	place := slices.Index(q.byHost[host], mine)
	if place < 0 {
		q.idle++
		q.dispatch()
		return
	}
	q.waiting--
	q.byHost[host] = slices.Delete(q.byHost[host], place, place+1)
	if len(q.byHost[host]) == 0 {
		delete(q.byHost, host)
		q.rotation = slices.DeleteFunc(q.rotation, func(other string) bool { return other == host })
	}
}

func (q *queue) release() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.idle++
	q.dispatch()
}

// dispatch gives an idle worker to the next caller. It needs the lock.
func (q *queue) dispatch() {
	if q.idle == 0 || q.waiting == 0 {
		return
	}
	host := q.rotation[0]
	turns := q.byHost[host]
	q.rotation = q.rotation[1:]
	q.idle--
	q.waiting--
	close(turns[0])
	if len(turns) == 1 {
		delete(q.byHost, host)
		return
	}
	q.byHost[host] = turns[1:]
	q.rotation = append(q.rotation, host)
}
