package simulation

import "testing"

// n4 replaces n3, and the files still mark n3 as leaving. The owner of n3 then founds a lineage there.
func TestRemovedMemberCannotStopTheCluster(t *testing.T) {
	for name, missesChange := range map[string]bool{"it saw the change": false, "it was off": true} {
		t.Run(name, func(t *testing.T) {
			defer reportViolation(t)
			o := newOperated(t, 1)
			n3 := o.host("n3")
			if missesChange {
				off(n3)
			}
			o.each("n1 n2 n3 n4", func(h *host) { h.edit(names("n1 n2 n4"), names("n3")) })
			o.host("n4").start()
			o.reach("n1 n2 n4")

			off(n3)
			n3.edit(names("n3"), nil)
			n3.start()
			o.pass(3 * second)
			if !o.found(n3, "n1", "n2", "n4") {
				t.Fatalf("n3 refuses to found\n%s", o.standing())
			}
			o.reach("n3")
			if serving := o.checkSplit(); len(serving) != 2 {
				t.Fatalf("%v serve\n%s", serving, o.standing())
			}
			off(n3)
			o.reach("n1 n2 n4")
		})
	}
}
