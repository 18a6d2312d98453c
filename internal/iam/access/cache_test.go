package access

import (
	"testing"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

func TestCacheForgets(t *testing.T) {
	p := auth.Principal{Org: "abc123", Kind: auth.Device, ID: "t:d"}
	q := auth.Principal{Org: "abc124", Kind: auth.Device, ID: "t:d"}
	var c cache
	_, g := c.get(p)
	c.forget(q)
	c.put(&Account{Principal: p}, g)
	if a, _ := c.get(p); a != nil {
		t.Error("kept what may be older than a change")
	}
	_, g = c.get(p)
	c.put(&Account{Principal: p}, g)
	if a, _ := c.get(p); a == nil {
		t.Error("kept nothing")
	}
	c.forget(auth.Principal{Org: "abc123"})
	if a, _ := c.get(p); a != nil {
		t.Error("kept an account of a changed organisation")
	}
}

func TestCacheIsBounded(t *testing.T) {
	var c cache
	for i := range cacheSize + 100 {
		c.put(&Account{Principal: auth.Principal{ID: string(rune(i))}}, 0)
	}
	if len(c.accounts) > cacheSize {
		t.Error(len(c.accounts))
	}
}
