// Package definition describes the streams and consumers that a configuration declares. It compares a
// definition with the state (plan.go), predicts what a file would do (forecast.go), and writes the state as
// definitions (print.go). It keeps no state.
//
// Package config reads definitions from a file, and node/member/internal/declare applies them.
package definition

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/tomltext"
	"holdfast/node/machine"
	"holdfast/protocol"
)

// Limits of the definitions of one file. MaxBytes is for the result of Encode.
const (
	MaxCount = 10_000
	MaxBytes = 4 << 20
)

// Definition declares one stream or consumer. A bucket or an object store is a stream.
type Definition struct {
	machine.ObjectName
	// Config is the configuration as an API request has it. It has sorted keys and no zero values, so it
	// depends neither on the spelling in the file nor on fields that a later release adds.
	Config      string
	AllowShrink bool
}

// Written is a definition as a file has it. Its account is not resolved yet, and may be empty.
type Written struct {
	Definition
	Path string // of its table, such as stream[0].consumer[1]
}

// ConfigOf returns Definition.Config for a configuration.
func ConfigOf[T server.StreamConfig | server.ConsumerConfig](config *T) (string, error) {
	given, value := map[string]any{}, reflect.ValueOf(config).Elem()
	for i, key := range tomltext.Keys(value.Type(), style.Tag) {
		if key != "" && !value.Field(i).IsZero() {
			given[key] = value.Field(i).Interface()
		}
	}
	encoded, err := json.Marshal(given)
	return string(encoded), err
}

// Declaration returns the record of the applied definition. It leaves out AllowShrink, so that removing
// that key is no edit.
func (d *Definition) Declaration() machine.Declaration {
	return machine.Declaration{ObjectName: d.ObjectName, Digest: Digest([]byte(d.Config))}
}

// Digest returns a hash that is never 0.
func Digest(data []byte) uint64 {
	sum := sha256.Sum256(data)
	return binary.LittleEndian.Uint64(sum[:]) | 1
}

// Compare orders definitions as they are applied: mirrors after the streams that they inherit from, and
// consumers last.
func Compare(a, b Definition) int {
	return cmp.Or(cmp.Compare(a.stage(), b.stage()), a.ObjectName.Compare(b.ObjectName))
}

func (d *Definition) stage() int {
	switch {
	case d.Consumer != "":
		return 2
	case strings.Contains(d.Config, `"mirror":{`): // within a string, the quotes would be escaped
		return 1
	}
	return 0
}

func (d *Definition) streamConfig(limits machine.Limits) (*server.StreamConfig, *server.ApiError) {
	var config server.StreamConfig
	if err := json.Unmarshal([]byte(d.Config), &config); err != nil {
		return nil, server.NewJSInvalidJSONError(err)
	}
	return machine.NormalizeStream(&config, limits, false)
}

func (d *Definition) consumerConfig(s *machine.Stream, limits machine.Limits) (*server.ConsumerConfig, *server.ApiError) {
	var config server.ConsumerConfig
	if err := json.Unmarshal([]byte(d.Config), &config); err != nil {
		return nil, server.NewJSInvalidJSONError(err)
	}
	return machine.NormalizeDeclaredConsumer(s, &config, limits)
}

// Title names an object for operators.
func Title(name machine.ObjectName) string {
	table, short := TableOf(name.Stream)
	title := fmt.Sprintf("%s %q", strings.ReplaceAll(table, "_", " "), short)
	if name.Consumer != "" {
		title = fmt.Sprintf("consumer %q of %s", name.Consumer, title)
	}
	if name.Account != machine.DefaultAccount {
		title += fmt.Sprintf(" in account %q", name.Account)
	}
	return title
}

// ShortTitle is Title without the account.
func (d *Definition) ShortTitle() string {
	return Title(machine.ObjectName{Stream: d.Stream, Consumer: d.Consumer})
}

// Encode returns definitions as members send them: account, stream, consumer, configuration and a flag for each.
func Encode(all []Definition) (data []byte) {
	for _, d := range all {
		for _, text := range [...]string{d.Account, d.Stream, d.Consumer, d.Config} {
			data = protocol.AppendText(data, text)
		}
		if data = append(data, 0); d.AllowShrink {
			data[len(data)-1] = 1
		}
	}
	return data
}

// Decode reads the result of Encode.
func Decode(data []byte) (all []Definition, err error) {
	r := protocol.Reader{Rest: data}
	text := func() string { return string(r.Bytes(r.Uvarint())) }
	for len(r.Rest) > 0 && !r.Failed() && len(all) < MaxCount {
		all = append(all, Definition{machine.ObjectName{Account: text(), Stream: text(), Consumer: text()}, text(), r.Byte() == 1})
	}
	return all, r.Done("definitions")
}

// Candidate has the definitions of a file that the node has not read itself.
type Candidate struct {
	Definitions []Written
	// Accounts are those with JetStream in the file's nats.include. HasAccounts is false if they are unknown.
	Accounts    []string
	HasAccounts bool
	// HasOtherJWTs means that JWTs outside the files decide which accounts are served. Only a public key names such an account.
	HasOtherJWTs bool
	// Limits has those of each of the Accounts, if each definition names its account. Nil: the node's own count.
	Limits map[string]AccountLimits
	Users  Users
}
