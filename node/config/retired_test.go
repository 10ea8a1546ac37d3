package config

import (
	"strings"
	"testing"
)

func TestARetiredKeyGetsANoteAndHasNoEffect(t *testing.T) {
	for key := range retiredKeys {
		table, name, _ := strings.Cut(key, ".")
		for _, text := range []string{"\n" + key + " = true", "\n" + key + " = false", "[" + table + "]\n" + strings.ToUpper(name) + " = 'yes'"} {
			c := load(t, text)
			if notes := c.Notes(); len(notes) != 1 || notes[0].Warning || notes[0].Line != 2 || !strings.HasPrefix(notes[0].Text, key+" is retired") {
				t.Errorf("%q has the notes %v", text, notes)
			}
			for _, changed := range c.ChangedKeys(load(t, "")) {
				if strings.HasPrefix(changed, table+".") {
					t.Errorf("%q changes %s", text, changed)
				}
			}
		}
		if got := problems(t, name+" = true"); len(got) != 1 || !strings.Contains(got[0], "unknown key") {
			t.Errorf("%s outside its table has the problems %q", name, got)
		}
	}
}
