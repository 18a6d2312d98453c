package safetext

import "testing"

func TestClip(t *testing.T) {
	for i, c := range []struct{ got, want string }{
		{Bytes("aä", 2), "a"},
		{Bytes("a\x00\xffb", 9), "ab"},
		{Ellipsis("aä", 3), "aä"},
		{Ellipsis("aä", 2), "a…"},
		{Chars("aä", 2), "aä"},
		{Chars("äab", 2), "äa…"},
		{Line("ä\n\xff\x7fbc", 5), "ä???b"},
		{Printable("ä\u202ebc", 3), "ä?b"},
	} {
		if c.got != c.want {
			t.Errorf("case %d: got %q, want %q", i, c.got, c.want)
		}
	}
}
