package forecast

import (
	"slices"
	"testing"
)

func TestAPortOpensIfItLosesItsLoginsOrComesWithTheLossOfTheLast(t *testing.T) {
	for name, c := range map[string]struct {
		had, next Listeners
		want      []int
	}{
		"the first start":           {nil, Listeners{1: false}, nil},
		"always open":               {Listeners{1: false, 2: true}, Listeners{1: false}, nil},
		"one of two":                {Listeners{1: true, 2: true}, Listeners{1: false, 2: true}, []int{1}},
		"a new port beside users":   {Listeners{2: true}, Listeners{1: false, 2: true}, nil},
		"a new port in their place": {Listeners{2: true}, Listeners{1: false}, []int{1}},
		"after a time without it":   {Listeners{1: true}.With(nil), Listeners{1: false}, []int{1}},
	} {
		if got := c.had.OpenedBy(c.next); !slices.Equal(got, c.want) {
			t.Errorf("%s: the opened ports are %v, want %v", name, got, c.want)
		}
	}
}
