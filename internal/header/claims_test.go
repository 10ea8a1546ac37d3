package header

import (
	"bytes"
	"math/rand/v2"
	"regexp"
	"slices"
	"testing"
)

// lenientField is the model of the most lenient client.
var lenientField = regexp.MustCompile(`(?i)[\r\n]\s*(holdfast-site-)*holdfast-(time|verified|sender(-client|-bridge)?)\s*:`)

func TestNoBytesOfAPublisherOrOfANameBecomeAnotherSender(t *testing.T) {
	pieces := []string{
		crlf, crlf, crlf, "\n", "\r", " ", "\t", ":", ": ", "%41", "a-b", "ü", version, CollectedPrefix, Time, SenderUser, SenderClient, SenderBridge,
		"hOLDFAST-sENDER", tokenField + ": ", string(Sender{User: "boss"}.Token()),
	}
	random := rand.New(rand.NewPCG(1, 2))
	text := func(most int) (text string) {
		for range random.IntN(most) {
			text += pieces[random.IntN(len(pieces))]
		}
		return text
	}
	for range 20_000 {
		sent := []byte(version + crlf + text(12) + crlf + crlf)
		sender, records := Sender{User: text(3), Client: text(4)}, random.IntN(4) > 0
		original := slices.Clone(sent)
		stored := Record(WithToken(sent, sender.Token()), records)
		if !records || sender.User == "" {
			sender = Sender{}
		}
		fields := bytes.Count(sender.lines(), []byte(crlf))
		if got := SenderOf(stored); got != sender || len(lenientField.FindAll(stored, -1)) != fields || !bytes.Equal(sent, original) {
			t.Fatalf("%q of %#v is stored as %q", original, sender, stored)
		}
	}
}

func TestOtherFieldsStayAsTheyAre(t *testing.T) {
	others := []string{"Nmqtt-Pub:1", "Holdfast-Site: shop", "Holdfast-Sender-Address: x", "Note: Holdfast-Sender: x", "no field"}
	sender := Sender{User: "CN=Anna Alt,O=x", Client: "00:1a"}
	stored := Record(WithToken(blockOf(append(others, "Holdfast-Time: 1")...), sender.Token()), true)
	if want := blockOf(append(others, "Holdfast-Sender: CN=Anna Alt,O=x", "Holdfast-Sender-Client: 00:1a")...); !bytes.Equal(stored, want) {
		t.Errorf("got %q, want %q", stored, want)
	}
}
