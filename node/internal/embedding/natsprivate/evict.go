package natsprivate

import (
	"reflect"

	"github.com/nats-io/nats-server/v2/server"
)

// EvictFromGroup makes the subscriptions in a queue group ineffective that clients and accepted leaf nodes of this server
// have made, and returns their number. It looks at those to a subject, or at all if the subject is "". The connections
// stay open, and can still unsubscribe.
func EvictFromGroup(a *server.Account, subject, queue string) (evicted int) {
	list := sublistOf(a)
	if list == nil {
		return 0
	}
	var candidates []reflect.Value
	if subject == "" {
		all := reflect.New(reflect.TypeOf(list.All).In(0).Elem())
		reflect.ValueOf(list.All).Call([]reflect.Value{all})
		candidates = append(candidates, all.Elem())
	} else {
		for _, group := range open(list.Match(subject), "qsubs").Seq2() {
			candidates = append(candidates, group)
		}
	}
	for _, subs := range candidates {
		for _, sub := range subs.Seq2() {
			if string(open(sub, "queue").Bytes()) != queue {
				continue
			}
			client := open(sub, "client")
			if client.Interface().(interface{ Kind() int }).Kind() == server.CLIENT || isAcceptedLeaf(client) {
				reflect.ValueOf(list.Remove).Call([]reflect.Value{sub}) // it fails only if the subscription has ended
				evicted++
			}
		}
	}
	return evicted
}
