package natsprivate

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// This file lets the node see which connection has sent a message. The public way is a service import. It would
// give every request of the account another reply subject and another path than the publishes of the same client.

// handlerSignature has the arguments of the server's callback for an internal subscription.
var handlerSignature = []string{"*server.subscription", "*server.client", "*server.Account", "string", "string", "[]uint8"}

// handler is that callback with untyped pointers. A call through reflection would cost an ack more than the server does.
type handler = func(sub, sender unsafe.Pointer, account *server.Account, subject, reply string, message []byte)

// clientLayout has the private types and the offsets that each intercepted message needs.
type clientLayout struct {
	client, subscription, routeTargets reflect.Type

	mu, kind, opts, queues, delivered, targets uintptr // in a client
	reply, headerBytes                         uintptr // in a client
	owner, queue                               uintptr // in a subscription
	targetSub, targetNames, targetSubs         uintptr // in a routeTarget

	number, mqtt       uintptr // in a client
	accountMu, sublist uintptr // in an Account
	groups             uintptr // in a SublistResult
}

// find returns the offset and the type of a declared field.
func find(t reflect.Type, path ...string) (offset uintptr, found reflect.Type) {
	for _, name := range path {
		if declared[t.Name()][name] == "" {
			panic(fmt.Sprintf("natsprivate: the field %s of %s is not declared", name, t))
		}
		f, _ := t.FieldByName(name)
		for _, index := range f.Index { // a field of an embedded struct has several steps
			step := t.Field(index)
			offset, t = offset+step.Offset, step.Type
		}
	}
	return offset, t
}

// layout must be called only after the declared fields were checked.
var layout = sync.OnceValue(func() (l clientLayout) {
	_, leafs := find(reflect.TypeFor[server.Server](), "leafs")
	l.client = leafs.Elem().Elem()
	_, subs := find(l.client, "subs")
	l.subscription = subs.Elem().Elem()
	l.mu, _ = find(l.client, "mu")
	l.queues, _ = find(l.client, "pa", "queues")
	l.kind, _ = find(l.client, "kind")
	l.opts, _ = find(l.client, "opts")
	l.delivered, _ = find(l.client, "pa", "delivered")
	l.reply, _ = find(l.client, "pa", "reply")
	l.headerBytes, _ = find(l.client, "pa", "hdr")
	l.targets, l.routeTargets = find(l.client, "in", "rts")
	l.owner, _ = find(l.subscription, "client")
	l.queue, _ = find(l.subscription, "queue")
	l.accountMu, _ = find(reflect.TypeFor[server.Account](), "mu")
	l.sublist, _ = find(reflect.TypeFor[server.Account](), "sl")
	l.groups, _ = find(reflect.TypeFor[server.SublistResult](), "qsubs")
	l.targetSub, _ = find(l.routeTargets.Elem(), "sub")
	l.targetNames, _ = find(l.routeTargets.Elem(), "qs")
	l.targetSubs, _ = find(l.routeTargets.Elem(), "qsubs")
	l.number, _ = find(l.client, "cid")
	l.mqtt, _ = find(l.client, "mqtt")
	return l
})

// checkHandler returns an error unless the server's callback has the arguments of handler.
func checkHandler() error {
	callback, _ := layout().subscription.FieldByName("icb")
	var arguments []string
	for argument := range callback.Type.Ins() {
		arguments = append(arguments, argument.String())
	}
	if !slices.Equal(arguments, handlerSignature) || callback.Type.NumOut() > 0 {
		return fmt.Errorf("the callback of a subscription has the arguments %v", arguments)
	}
	return nil
}

func at[T any](base unsafe.Pointer, offset uintptr) *T { return (*T)(unsafe.Add(base, offset)) }

// Sender is the connection whose message the server is routing. It is valid during the call that gets it, which runs on
// the connection's own goroutine.
type Sender struct{ client unsafe.Pointer }

// Login returns the names with which a client or a leaf node has logged in. The server has verified the nkey if it
// knows any nkeys, and otherwise the user. Both are "" for other connections.
func (s Sender) Login() (user, nkey string) {
	l := layout()
	mu := at[sync.RWMutex](s.client, l.mu) // a reload writes the names again
	mu.RLock()
	defer mu.RUnlock()
	if kind := *at[int](s.client, l.kind); kind != server.CLIENT && kind != server.LEAF {
		return "", ""
	}
	opts := at[server.ClientOpts](s.client, l.opts)
	return opts.Username, opts.Nkey
}

// noGroup is a filter of queue groups that none passes, because no name has a space.
var noGroup = [][]byte{[]byte(" ")}

// SkipGroups withholds the message from all queue groups. It has an effect only in a call for an empty queue.
func (s Sender) SkipGroups() { *at[[][]byte](s.client, layout().queues) = noGroup }

// Target is a leaf connection to which a Sender can route its message.
type Target struct{ connection, subscription unsafe.Pointer }

// NewTarget returns the Target for the server's end of a leaf connection.
func NewTarget(c Connection) *Target {
	sub := reflect.New(layout().subscription)
	open(sub, "client").Set(reflect.ValueOf(c))
	return &Target{reflect.ValueOf(c).UnsafePointer(), sub.UnsafePointer()}
}

// RouteTo makes the server send the message once to the target, with a label among the names of its queue groups. The
// label ends with a space.
func (s Sender) RouteTo(to *Target, label []byte) {
	l := layout()
	list := reflect.NewAt(l.routeTargets, unsafe.Add(s.client, l.targets)).Elem()
	count := list.Len()
	for i := range count {
		entry := list.Index(i).Addr().UnsafePointer()
		if *at[unsafe.Pointer](*at[unsafe.Pointer](entry, l.targetSub), l.owner) == to.connection {
			names := at[[]byte](entry, l.targetNames)
			*names = append(*names, label...)
			return
		}
	}
	list.Grow(1)
	list.SetLen(count + 1)
	entry := list.Index(count).Addr().UnsafePointer()
	*at[unsafe.Pointer](entry, l.targetSub) = to.subscription
	*at[[]byte](entry, l.targetNames) = slices.Clip(label) // the server appends to it
	*at[[]unsafe.Pointer](entry, l.targetSubs) = nil
}

// Intercept adds a member to a queue group of an account, for as long as the account exists. The server prefers it to the
// members behind leaf connections, and offers them a message only if take returns false. With an empty queue, take sees
// every message before any group does. The subject begins with $ and ends with >. take must not block.
//
// No other server learns of the member, and it does not count as a responder unless it takes the message.
func Intercept(s *server.Server, a *server.Account, subject, queue string, take func(Sender) bool) {
	intercept(s, a, subject, queue, func(sender Sender, _ string, _ []byte) bool { return take(sender) })
}

// Observe shows each message that matches a pattern to a function, until stop is called. The function runs after an inspector,
// and has its powers. It must not block. HasInterest counts the observer, so observe only what has a subscriber anyway.
func Observe(s *server.Server, a *server.Account, pattern string, observe func(from Sender, subject string)) (stop func()) {
	return intercept(s, a, pattern, "", func(from Sender, subject string, _ []byte) bool {
		observe(from, subject)
		return false
	})
}

func intercept(s *server.Server, a *server.Account, subject, queue string, take func(sender Sender, subject string, message []byte) bool) (stop func()) {
	l := layout()
	owner, sub := reflect.New(l.client), reflect.New(l.subscription)
	*field[int](owner, "kind") = server.ACCOUNT
	*field[bool](owner, "headers") = true
	*field[*server.Server](owner, "srv") = s
	*field[*server.Account](owner, "acc") = a

	announced := []byte(subject)
	open(sub, "client").Set(owner)
	*field[[]byte](sub, "subject") = announced
	if queue != "" {
		*field[[]byte](sub, "queue") = []byte(queue)
	}
	*field[bool](sub, "si") = true // like a service import, it reports through the sender whether it has delivered
	*(*handler)(open(sub, "icb").Addr().UnsafePointer()) = func(_, sender unsafe.Pointer, _ *server.Account, subject, _ string, message []byte) {
		*at[bool](sender, l.delivered) = take(Sender{sender}, subject, message)
	}

	// The server tells each new leaf node of all subscriptions in the list, which it reads under the account's lock. The leaf
	// node gets a subject that nobody uses.
	change := func(method any) {
		defer lock(a)()
		copy(announced, subject)
		list := *field[*server.Sublist](a, "sl")
		reflect.ValueOf(method).Call([]reflect.Value{reflect.ValueOf(list), sub}) // it fails only for an invalid subject
		copy(announced, strings.Repeat("_", len(announced)))
	}
	change((*server.Sublist).Insert)
	return func() { change((*server.Sublist).Remove) }
}
