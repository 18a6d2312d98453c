package iam

import (
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
)

func TestCursor(t *testing.T) {
	p := Page{After: Cursor("device", "t", "d")}
	key, err := p.Position("device", 2)
	if err != nil || key[0] != "t" || key[1] != "d" {
		t.Fatal(key, err)
	}
	if key, err := (Page{}).Position("device", 2); err != nil || len(key) != 2 || key[0] != "" {
		t.Fatal(key, err)
	}
	for name, after := range map[string]string{
		"another list": Cursor("type", "t", "d"), "too short": Cursor("device", "t"), "not base64": "?",
		"not json": "AAAA", "too long": Cursor("device", strings.Repeat("x", maxCursor), "d"),
	} {
		if _, err := (Page{After: after}).Position("device", 2); errs.CodeOf(err) != errs.Invalid {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, limit := range []int{-1, 1001} {
		if _, err := (Page{Limit: limit}).Size(); errs.CodeOf(err) != errs.Invalid {
			t.Errorf("limit %d: %v", limit, err)
		}
	}
}

func FuzzCursor(f *testing.F) {
	f.Add("")
	f.Add(Cursor("device", "t", "d"))
	f.Fuzz(func(t *testing.T, s string) {
		if key, err := (Page{After: s}).Position("device", 2); err == nil && len(key) != 2 {
			t.Fatalf("cursor %q gives %q", s, key)
		}
	})
}
