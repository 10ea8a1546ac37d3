package recall

import (
	"encoding/binary"
	"errors"

	"holdfast/node/internal/serving/frontend"
	"holdfast/protocol"
)

// pullsReport is the body of a frame.Pulls.
type pullsReport struct {
	term    uint64 // in which the sender leads
	whole   bool   // the report lists all waiting requests
	changes []waiting
	// demands says that the changes have their demands. Only a member of feature.PullDemands can read those.
	demands bool
}

const (
	pullsVersion   byte = 1
	demandsVersion byte = 2
)

// encode returns the frame body: version, whether it is whole, term, changes.
func (r *pullsReport) encode() []byte {
	body := []byte{pullsVersion, 0}
	if r.demands {
		body[0] = demandsVersion
	}
	if r.whole {
		body[1] = 1
	}
	body = binary.LittleEndian.AppendUint64(body, r.term)
	for _, c := range r.changes {
		body = protocol.AppendText(protocol.AppendText(body, c.account), c.subject)
		body = binary.AppendUvarint(body, uint64(c.requests))
		if r.demands {
			for _, n := range [...]uint64{c.demand.Messages, c.demand.Bytes, c.demand.Heartbeats} {
				body = binary.AppendUvarint(body, n)
			}
		}
	}
	return body
}

func decodePulls(body []byte) (pullsReport, error) {
	r := protocol.Reader{Rest: body}
	version, whole := r.Byte(), r.Byte()
	report := pullsReport{whole: whole == 1, term: r.Uint64(), demands: version == demandsVersion}
	for len(r.Rest) > 0 {
		to := inbox{account: string(r.Bytes(r.Uvarint())), subject: string(r.Bytes(r.Uvarint()))}
		requests := r.Uvarint()
		if to.subject == "" || requests > maxPullsChanges || len(report.changes) == maxPullsChanges {
			r.Fail()
		}
		c := waiting{inbox: to, requests: int(requests)}
		if report.demands {
			c.demand = frontend.Demand{Messages: r.Uvarint(), Bytes: r.Uvarint(), Heartbeats: r.Uvarint()}
		}
		report.changes = append(report.changes, c)
	}
	if r.Failed() || version != pullsVersion && !report.demands || whole > 1 {
		return pullsReport{}, errors.New("decode pull request report: malformed")
	}
	return report, nil
}
