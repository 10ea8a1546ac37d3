package nodestatus

import (
	"reflect"
	"slices"
	"strings"
	"time"

	"holdfast/internal/health"
)

// Hidden takes the place of a text that the reader may not see. An empty text stays empty, because programs test for that.
const Hidden = "[hidden]"

// publicFields are the texts and maps of a Status that anybody may see. Holdfast chooses their values, or the metrics have them as
// labels, or they are this node's own listeners. No field belongs here that can have a user name, a client ID, a topic or
// another machine's address in it.
var publicFields = strings.Fields(`
	Name Cluster Version Store Lineage Role Leader MQTTConversion Upgrade.Features LastBackupMember FindingCounts
	Members.Name Members.State Members.Store Members.Listed Members.Version Members.Role Members.Repairs.Absent Repairs.Absent
	Usage.NATSAddress Usage.MQTTAddresses Usage.HTTPAddress Usage.MonitorAddress
	Uplinks.Account Bridges.Name Bridges.Account Archives.Target Certificates.Use Quarantine.Store Quarantine.Lineage
	Sources.Worst.Account Sources.Worst.Stream Sources.Worst.Origin Sources.Worst.API Gaps.Account Gaps.Stream
	KeyOrder.Consumers.Account KeyOrder.Consumers.Stream KeyOrder.Consumers.Consumer
	DeclaredLosses.Streams.Account DeclaredLosses.Streams.Name MemoryHolders.Kind MemoryHolders.Account MemoryHolders.Stream`)

// Public returns the part of a status that anybody may see: its numbers, flags and times, publicFields, and the kind of each
// problem. The result has the same verdict and the same shape, so the commands of every release can read it. howToSee is a
// sentence such as "run X", which becomes the remedy of each problem.
func Public(s *Status, howToSee string) *Status {
	p := new(Status)
	copyPublic(reflect.ValueOf(p).Elem(), reflect.ValueOf(s).Elem(), "")
	remedy := howToSee + " for the details"
	p.DetailsHidden = "names, addresses and the texts of problems are hidden; to see them, " + howToSee
	p.Foundings, p.Problems, p.Alarms, p.Warnings = []string{}, []health.Problem{}, []string{}, []string{}
	for _, problem := range s.Problems {
		Add(p, health.Problem{Severity: problem.Severity, Kind: problem.Kind, Text: health.DescribeKind(problem.Kind), Remedy: remedy})
	}
	for i, f := range s.Findings {
		p.Findings[i] = Finding{Kind: f.Kind, Cause: health.DescribeKind(f.Kind), Remedy: remedy, Since: f.Since}
	}
	replace := func(text *string, public string) {
		if *text != "" {
			*text = public
		}
	}
	const reason = "the reason is hidden"
	replace(&p.Waiting, reason+"; "+remedy)
	replace(&p.QuarantineExcess, health.Quarantine+": "+remedy)
	replace(&p.LastBackupDoubt, "may be of no use")
	for i := range p.Members {
		replace(&p.Members[i].Reason, reason)
		replace(&p.Members[i].Remedy, remedy)
	}
	if p.Upgrade != nil {
		replace(&p.Upgrade.Obstacle, reason)
	}
	return p.judged()
}

// copyPublic fills in a zero value. It hides whatever it does not know, so a new field is safe without a change here.
func copyPublic(to, from reflect.Value, path string) {
	isNumber := from.CanInt() || from.CanUint() || from.CanFloat()
	isFlagOrTime := from.Kind() == reflect.Bool || from.Type() == reflect.TypeFor[time.Time]()
	switch {
	case from.IsZero():
	case isNumber, isFlagOrTime, slices.Contains(publicFields, path):
		to.Set(from)
	case from.Kind() == reflect.String:
		to.SetString(Hidden)
	case from.Kind() == reflect.Pointer:
		to.Set(reflect.New(from.Type().Elem()))
		copyPublic(to.Elem(), from.Elem(), path)
	case from.Kind() == reflect.Slice && from.Type().Elem().Kind() != reflect.Uint8: // bytes may be a text
		to.Set(reflect.MakeSlice(from.Type(), from.Len(), from.Len()))
		for i := range from.Len() {
			copyPublic(to.Index(i), from.Index(i), path)
		}
	case from.Kind() == reflect.Struct:
		for i := range from.NumField() {
			if field := from.Type().Field(i); field.IsExported() && field.Tag.Get("json") != "-" {
				copyPublic(to.Field(i), from.Field(i), strings.TrimPrefix(path+"."+field.Name, "."))
			}
		}
	}
}

// HiddenText returns a line that says how to see more of a status, or "" if nothing is hidden.
func HiddenText(s *Status) string {
	if s.DetailsHidden == "" {
		return ""
	}
	return s.DetailsHidden + "\n"
}
