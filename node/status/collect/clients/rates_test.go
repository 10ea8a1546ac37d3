package clients

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/node/status/nodestatus"
)

func sending(key counter, messages uint64) record {
	return record{counter: key, traffic: nodestatus.Traffic{In: nodestatus.Flow{Messages: messages}}}
}

// The rule: the rates of all records add up to the messages between the two samples, however connections come and go.
func TestRatesCountEachMessageOnce(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		var records []record
		var numbered, sent uint64
		act := func() {
			i := random.IntN(len(records) + 1)
			switch {
			case i == len(records):
				numbered++
				r := sending(counter{account: "A", number: numbered}, 0)
				r.heir = counter{account: "A", clientID: fmt.Sprint(random.IntN(2))}
				records = append(records, r)
			case records[i].counter.number == 0: // it has ended
			case random.IntN(3) > 0:
				records[i].traffic.In.Messages++
				sent++
			default:
				ended := sending(records[i].heir, records[i].traffic.In.Messages)
				records = slices.Delete(records, i, i+1)
				if earlier := slices.IndexFunc(records, func(r record) bool { return r.counter == ended.counter }); earlier >= 0 {
					records[earlier].traffic.Add(&ended.traffic)
				} else {
					records = append(records, ended)
				}
			}
		}
		synctest.Test(t, func(t *testing.T) {
			var s sampler
			got, _ := s.measure(func(func(*record), bool) ([]record, error) {
				sent = 0
				for range 40 {
					act()
				}
				return slices.Clone(records), nil
			})
			var sum float64
			for _, r := range got {
				sum += r.traffic.In.MessagesPerS
			}
			if math.Round(sum*rateWindow.Seconds()) != float64(sent) {
				t.Errorf("seed %d: %v a second, but %d were sent", seed, sum, sent)
			}
		})
	}
}

func TestSamplesAreTakenAndKeptOnlyWhileSomebodyAsks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s sampler
		began, reads := time.Now(), 0
		ask := func(wantReads int, wantWait time.Duration) {
			t.Helper()
			asked := time.Now()
			got, _ := s.measure(func(func(*record), bool) ([]record, error) {
				reads++
				return []record{sending(counter{number: 1}, uint64(time.Since(began).Milliseconds()))}, nil
			})
			if rate := got[0].traffic.In.MessagesPerS; math.Round(rate) != 1000 || reads != wantReads || time.Since(asked) != wantWait {
				t.Errorf("the rate %v after %d reads and %v", rate, reads, time.Since(asked))
			}
		}
		ask(2, rateWindow)
		ask(3, 0)
		time.Sleep(rateWindow)
		ask(4, 0)
		time.Sleep(time.Hour)
		s.mu.Lock()
		if len(s.samples) > 0 {
			t.Error("the samples are kept")
		}
		s.mu.Unlock()
		ask(6, rateWindow)
	})
}

func TestARateIsThatOfTheLastSecondWheneverSomebodyHasAskedBefore(t *testing.T) {
	for pause := 100 * time.Millisecond; pause < 6*time.Second; pause += 100 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			var s sampler
			limitedAt := time.Now().Add(2 * time.Second)
			read := func(func(*record), bool) ([]record, error) { // 5,000 messages a second, and then 10
				since := time.Since(limitedAt).Milliseconds()
				return []record{sending(counter{number: 1}, uint64(10_000+5*min(since, 0)+max(since, 0)/100))}, nil
			}
			for range 50 {
				asked := time.Now()
				got, _ := s.measure(read)
				rate, since := got[0].traffic.In.MessagesPerS, time.Since(limitedAt)
				if since >= 1500*time.Millisecond && math.Round(rate) != 10 || time.Since(asked) > rateWindow {
					t.Fatalf("with pauses of %v: the rate is %v at %v after the limit, and took %v", pause, rate, since, time.Since(asked))
				}
				time.Sleep(pause)
				synctest.Wait() // the samples may expire at this instant
			}
		})
	}
}

func TestAnAverageHasEveryBurstOfTheLastMinuteWhileSomebodyAsks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := &New(Options{}).averager, time.Now()
		const silentAfter = 3 * time.Minute
		read := func(func(*record), bool) ([]record, error) { // 1,000 messages every 5 s
			return []record{sending(counter{number: 1}, 1000*uint64(min(time.Since(began), silentAfter)/(5*time.Second)))}, nil
		}
		for ; time.Since(began) < 5*time.Minute; time.Sleep(5300 * time.Millisecond) {
			got, _ := s.measure(read)
			rate, at := got[0].traffic.In.MessagesPerS, time.Since(began)
			isSending, isForgotten := at > 5*time.Second && at < silentAfter, at > silentAfter+averageWindow
			if isSending && (rate < 150 || rate > 230) || isForgotten && rate > 0 || len(s.samples) > 5 {
				t.Fatalf("after %v: the rate is %v, from %d samples", at, rate, len(s.samples))
			}
		}
	})
}
