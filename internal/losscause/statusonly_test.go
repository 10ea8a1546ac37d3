package losscause

import "testing"

func TestNamesThatOnlyTheStatusReadsStayOutOfTheReplicatedSet(t *testing.T) {
	for _, name := range statusOnly {
		metadata := map[string]string{IntendedKey: "ttl, " + name}
		if err := Check(metadata); err != nil || !Intends(metadata, name) || Declared(metadata) != 1<<TTL {
			t.Errorf("%s: the set is %s, and the error %v", name, Declared(metadata), err)
		}
	}
}
