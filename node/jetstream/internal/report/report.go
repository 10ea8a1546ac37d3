package report

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/frontend"
	natsheader "holdfast/node/internal/header"
)

// Operators ask every server of a cluster what it does (`nats server list`, `nats
// server report jetstream`). The embedded NATS server would say that its JetStream is
// off. So it maps the subjects of the requests that speak of JetStream, in the system
// account, and the door of that account answers: on every node, each for itself, with
// what the NATS server tells of itself (Options.Inspect) and what the node has.

// Mappings are the subjects that the NATS server would answer itself, and what
// they are mapped to. A wildcard is the ID of a server, or PING for all of them, or the
// name of an account. The NATS server compares the permissions of who asks with what a
// subject is mapped to, so that begins like the subject itself.
var Mappings = buildMappings()

func buildMappings() [][2]string {
	mappings := [][2]string{{"$SYS.REQ.SERVER.PING", "$SYS.REQ.SERVER.PING.STATSZ" + SubjectSuffix}}
	for _, subject := range []string{
		"SERVER.*.STATSZ", "SERVER.*.VARZ", "SERVER.*.JSZ", "SERVER.*.HEALTHZ", "SERVER.*.ACCOUNTZ", "SERVER.*.RELOAD", "ACCOUNT.*.JSZ", "ACCOUNT.*.INFO",
	} {
		subject = SubjectPrefix + subject
		mappings = append(mappings, [2]string{subject, strings.Replace(subject, "*", "{{wildcard(1)}}", 1) + SubjectSuffix})
	}
	return mappings
}

const (
	SubjectPrefix = "$SYS.REQ."
	SubjectSuffix = ".HOLDFAST"
	reportPing    = "PING"
	// maxInspections bounds the requests that wait for the NATS server.
	maxInspections = 64
	// badRequest and failedRequest are the codes of errors, those of HTTP.
	badRequest, failedRequest = 400, 500
)

// query is a request for a report.
type query struct {
	reply   []byte            // where the answer is published, unless deliver takes it
	deliver func(body []byte) // of Tell; nil: published
	payload []byte
	packed  bool               // whoever asks can unpack an answer
	account string             // whom it is about, if it is about an account; a NATS account's name
	info    *server.ServerInfo // who answers
}

var serverReporters = map[string]func(*Service, *query){
	"STATSZ":   (*Service).reportStatsz,
	"VARZ":     (*Service).reportVarz,
	"JSZ":      (*Service).reportJsz,
	"HEALTHZ":  (*Service).reportHealthz,
	"ACCOUNTZ": (*Service).reportAccountz,
	"RELOAD":   (*Service).refuseReload,
}

var accountReporters = map[string]func(*Service, *query){
	"JSZ":  (*Service).reportAccountJsz,
	"INFO": (*Service).reportAccountInfo,
}

// Build makes the report of this kind, such as VARZ, that a server is asked for with
// that payload, and calls deliver with what would be the answer to such a request, once;
// with nil if there is none, because only the leader was asked. A report that is being
// made when the door is silenced is not deliver.
func (rs *Service) Build(kind string, payload []byte, deliver func(body []byte)) {
	info, reporter := rs.describeServer(), serverReporters[kind]
	if info == nil || reporter == nil {
		deliver(nil)
		return
	}
	reporter(rs, &query{payload: payload, info: info, deliver: deliver})
}

// describeServer tells who answers; nil: the NATS server does not run yet.
func (rs *Service) describeServer() *server.ServerInfo {
	if rs.serverInfo == nil {
		return nil
	}
	info := rs.serverInfo()
	if info != nil {
		info.Domain, info.Time = rs.domain, frontend.Time(rs.node)
		info.SetJetStreamEnabled()
		info.SetBinaryStreamSnapshot()
	}
	return info
}

// Handle takes a request for a report, in the way of zReq of the NATS server.
func (rs *Service) Handle(m *frontend.Message) {
	info := rs.describeServer()
	if info == nil || len(m.Reply) == 0 {
		return
	}
	name := strings.Split(strings.TrimPrefix(string(m.Subject), SubjectPrefix), ".")
	if len(name) != 4 {
		return
	}
	scope, about, kind := name[0], name[1], name[2]
	q := &query{reply: bytes.Clone(m.Reply), payload: bytes.Clone(m.Payload), info: info}
	encodings := strings.ToLower(string(natsheader.Value(m.Header, "Accept-Encoding")))
	q.packed = strings.Contains(encodings, "snappy") || strings.Contains(encodings, "s2")
	reporter := serverReporters[kind]
	if scope == "ACCOUNT" {
		reporter, q.account = accountReporters[kind], about
	} else if about != reportPing && about != info.ID {
		return
	}
	if reporter != nil {
		reporter(rs, q)
	}
}

// accepts reads what is asked, and reports whether it is for this server. What cannot
// be read is answered.
func (rs *Service) accepts(q *query, asked any, filter *server.EventFilterOptions) bool {
	if len(q.payload) == 0 {
		return true
	}
	if err := json.Unmarshal(q.payload, asked); err != nil {
		rs.refuse(q, badRequest, err)
		return false
	}
	return concernsServer(q.info, filter)
}

// concernsServer reports whether a request is for that server, by what it asks for.
func concernsServer(info *server.ServerInfo, filter *server.EventFilterOptions) bool {
	matches := func(is, wanted string) bool {
		return wanted == "" || is == wanted || !filter.ExactMatch && strings.Contains(is, wanted)
	}
	if !matches(info.Name, filter.Name) || !matches(info.Host, filter.Host) || !matches(info.Cluster, filter.Cluster) ||
		filter.Domain != "" && filter.Domain != info.Domain {
		return false
	}
	for _, tag := range filter.Tags {
		if !slices.Contains(info.Tags, tag) {
			return false
		}
	}
	return true
}

// refuse answers with an error.
func (rs *Service) refuse(q *query, code int, err error) {
	body, _ := json.Marshal(&server.ServerAPIResponse{Server: q.info, Error: &server.ApiError{Code: code, Description: err.Error()}})
	rs.send(q, nil, body)
}

// refuseReload answers a request to read the configuration again. The NATS server would
// refuse it because of what the node has set in its options.
func (rs *Service) refuseReload(q *query) {
	var filter server.EventFilterOptions
	if rs.accepts(q, &filter, &filter) {
		rs.refuse(q, failedRequest, errReload)
	}
}

// send answers, once.
func (rs *Service) send(q *query, header, body []byte) {
	if q.deliver != nil {
		q.deliver(body)
		return
	}
	rs.bus.Publish(q.reply, nil, header, body)
}

// respond answers with a report.
func (rs *Service) respond(q *query, report any) {
	rs.sendReport(q, &server.ServerAPIResponse{Server: q.info, Data: report})
}

func (rs *Service) sendReport(q *query, response any) {
	body, err := json.Marshal(response)
	rs.publishReport(q, nil, body, err)
}

// publishReport answers with a report that was made, unless err tells why not or it is
// too large.
func (rs *Service) publishReport(q *query, header, body []byte, err error) {
	if err == nil && len(header)+len(body) > rs.maxResponse {
		err = errLargeReport(len(body), rs.maxResponse)
	}
	if err != nil {
		rs.logger.Warn("report cannot be sent", "error", err)
		rs.refuse(q, failedRequest, err)
		return
	}
	rs.send(q, header, body)
}

var errReload = errors.New("the configuration is read when a node starts: to apply a change, restart the nodes one after the other")

func errLargeReport(bytes, most int) error {
	return fmt.Errorf("the report has more than %d bytes, an answer may have %d: ask for one account, fewer accounts at a time (offset and limit), or without consumers or configurations", bytes, most)
}

// inspect has read called with the NATS server, beside the loop, and then answer with
// what it returned. Its error is answered.
func inspect[T any](rs *Service, q *query, read func(*server.Server) (T, error), answer func(T)) {
	if rs.inspectServer == nil || rs.inspections >= maxInspections {
		if q.deliver != nil {
			rs.refuse(q, failedRequest, errManyReports)
		}
		return
	}
	rs.inspections++
	var found T
	var err error
	rs.inspectServer(func(s *server.Server) { found, err = read(s) }, func() {
		rs.inspections--
		if err != nil {
			rs.refuse(q, failedRequest, err)
			return
		}
		answer(found)
	})
}

// reportSubjects are what ReportMappings lead to.
var reportSubjects = []string{SubjectPrefix + "SERVER.*.*" + SubjectSuffix, SubjectPrefix + "ACCOUNT.*.*" + SubjectSuffix}

// Start begins to answer requests for reports, until Silence.
func (rs *Service) Start() {
	if rs.system {
		for _, subject := range reportSubjects {
			rs.bus.Subscribe(subject, "")
		}
	}
}

// Stop ends it, when the node ends or its store is exchanged for another.
func (rs *Service) Stop() {
	if rs.system {
		for _, subject := range reportSubjects {
			rs.bus.Unsubscribe(subject, "")
		}
	}
	rs.reports = nil
}

// Wants reports whether a message asks for a report.
func (rs *Service) Wants(m *frontend.Message) bool {
	return rs.system && bytes.HasPrefix(m.Subject, []byte(SubjectPrefix)) && bytes.HasSuffix(m.Subject, []byte(SubjectSuffix))
}
