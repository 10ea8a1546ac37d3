package cli

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

// keyCase edits some keys on a running node that holds data. everykey_cases_test.go has the cases.
type keyCase struct {
	// base starts the nodes, and stores the messages.
	base func(*keyTrial)
	// edit has assignments with "; " between them. A key in a list of tables is that of the list's last table.
	edit string
	// shows reports whether the edit is in effect. Without it, the node must say that the reload has not applied the edit.
	shows func(*keyTrial) bool
	// pending is the key that the node names for the restart, if that is not the edited key or its table.
	pending string
	// says is in the status of a node that does not apply the edit at all, also after a restart.
	says string
	// loss is in the refusal of an edit that takes messages away. Without it, all must stay, also if check refuses for another reason.
	loss string
	// isInvalid is true if no start could work with the edit.
	isInvalid bool
	// provenBy names the test of an effect that this one cannot see: a rate, or the output of another command.
	provenBy string
}

func (c keyCase) keys() (keys []string) {
	for assignment := range strings.SplitSeq(c.edit, "; ") {
		key, _, _ := strings.Cut(assignment, " = ")
		keys = append(keys, key)
	}
	return keys
}

// keysOf lists the keys of a table. A map of tables has one table, which is called orders.
func keysOf(table reflect.Type, prefix string) (keys []string) {
	for field := range table.Fields() {
		key, value := prefix+field.Tag.Get("toml"), field.Type
		if !field.IsExported() {
			continue
		}
		if value.Kind() == reflect.Map && value.Elem().Kind() == reflect.Struct {
			key += ".orders"
		}
		if slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Map}, value.Kind()) {
			value = value.Elem()
		}
		if value.Kind() == reflect.Struct {
			keys = append(keys, keysOf(value, key+".")...)
		} else {
			keys = append(keys, key)
		}
	}
	return keys
}

func TestEveryKeyHasACase(t *testing.T) {
	for _, key := range keysOf(reflect.TypeFor[config.Config](), "") {
		if !slices.ContainsFunc(keyCases, func(c keyCase) bool { return slices.Contains(c.keys(), key) }) {
			t.Errorf("no case in keyCases edits %s", key)
		}
	}
}

func TestAnEditOfAnyKeyTakesEffectOrIsReportedAndLosesNothingUnannounced(t *testing.T) {
	tier.Long(t)
	const atOnce = 12 // a case mostly waits for starts and stops
	slots := make(chan struct{}, atOnce)
	var cases sync.WaitGroup
	for _, c := range keyCases {
		cases.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			t.Run(c.keys()[0], c.run)
		})
	}
	cases.Wait()
}

func (c keyCase) run(t *testing.T) {
	k := newKeyTrial(t)
	c.base(k)
	before := k.messages()
	if c.says != "" {
		c.shows = statusHas(c.says)
	}
	isInEffect := func() bool { return c.shows != nil && c.shows(k) }
	keepsMessages := func(when string) {
		t.Helper()
		now := k.messages()
		for stream, count := range before {
			if now[stream] < count {
				t.Fatalf("%s, %s has %d of its %d messages, and check has announced no loss", when, stream, now[stream], count)
			}
		}
	}
	if isInEffect() {
		t.Fatal("the effect shows before the edit")
	}

	k.edit(k.node, c.edit)
	code, checked := holdfast("check", "-c", k.node.File)
	reload := "reload -c " + k.node.File
	if code != 0 {
		expect(t, reload, exitFailed)
		if isInEffect() {
			t.Error("the refused reload has applied the edit")
		}
		keepsMessages("after the refused reload")
		code, _ = holdfast("check", "--allow-loss", "-c", k.node.File)
		reload += " --allow-loss"
	}
	if c.isInvalid != (code != 0) {
		t.Fatalf("check exits with %d, also if the loss is allowed:\n%s", code, checked)
	}
	if c.isInvalid {
		return
	}
	if c.loss != "" {
		if !strings.Contains(reload, "--allow-loss") || !strings.Contains(checked, c.loss) {
			t.Fatalf("check does not refuse the edit with %q:\n%s", c.loss, checked)
		}
		clear(before)
	}

	reloads := k.node.Status().Reloads
	expect(t, reload, 0)
	wait.For(t, servers.Timeout, "the edit to take effect, or the node to say that it has not", func() error {
		status := k.node.Status()
		if status.Reloads > reloads && (c.provenBy != "" || slices.ContainsFunc(status.RestartKeys, c.isNamedBy) || isInEffect()) {
			return nil
		}
		return fmt.Errorf("the status is:\n%s", status)
	})
	keepsMessages("after the reload")

	k.restart()
	if c.shows != nil {
		wait.Until(t, servers.Timeout, "the edit to be in effect after the restart", isInEffect)
	}
	if c.loss == "" {
		keepsMessages("after the restart")
	}
}

// isNamedBy reports whether a key that needs a restart stands for the edit.
func (c keyCase) isNamedBy(pending string) bool {
	key := c.keys()[0]
	return pending == c.pending || pending == key || strings.HasPrefix(key, pending+".")
}
