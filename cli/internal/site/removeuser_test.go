package site

import "testing"

func TestRemovingAUserLeavesAllElseAsItWas(t *testing.T) {
	const before, after = "# the site\n[[user]]\nname = 'a'\n", "\n# a stream\n[[stream]]\nname = 'b'\n"
	for _, c := range []struct{ text, want string }{
		{before + "\n[[user]] # old\nname = 'b'\n# why\npublish = [\n  'x',\n]\n" + after, before + after},
		{before + "[[ user ]]\r\nname = \"b\"", before},
		{"[[user]]\nname = 'b'\n" + after, after},
		{before + after, before + after},
		{"user = [{name = 'b'}]\n", "user = [{name = 'b'}]\n"},
		{"text = '''\n[[user]]\nname = 'b'\n'''\n" + before, "text = '''\n[[user]]\nname = 'b'\n'''\n" + before},
	} {
		if got := withoutUser(c.text, "b"); got != c.want {
			t.Errorf("%q gives %q, want %q", c.text, got, c.want)
		}
	}
}
