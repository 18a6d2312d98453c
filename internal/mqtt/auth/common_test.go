package auth_test

import (
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// TestCommon compares what clients have in common with the same said for each client.
func TestCommon(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		roots := []string{"r/", "$s/"}
		part := rapid.SampledFrom([]string{"a/b/", "a/bb/", "b/a/"}).Draw(t, "part")
		var common []auth.Rule
		apart := auth.Spec{}
		for _, r := range roots {
			apart.Rewrites = append(apart.Rewrites, auth.Rewrite{Client: r, Org: r + part})
		}
		for range rapid.IntRange(0, 12).Draw(t, "rules") {
			root := rapid.SampledFrom(roots).Draw(t, "root")
			rule := auth.Rule{Action: auth.Action(rapid.IntRange(0, 2).Draw(t, "action")), Deny: rapid.IntRange(0, 3).Draw(t, "deny") == 0}
			tail := drawFilter(t, "rule").String()
			rule.Filter = filterOf(t, root+"+/+/"+tail)
			common = append(common, rule)
			rule.Filter = filterOf(t, root+part+tail)
			apart.Rules = append(apart.Rules, rule)
		}
		got := auth.NewGrant(auth.Spec{Common: auth.NewCommon(roots, common, nil), Own: part})
		want := auth.NewGrant(apart)
		for range 16 {
			s := rapid.SampledFrom([]string{"", "r/", "$s/", "r/" + part, "$s/" + part, "r/a/", "r/+/+/"}).Draw(t, "begins")
			f, n := filterOf(t, s+drawFilter(t, "filter").String()), drawName(t)
			if !strings.Contains(s, "+") {
				n, _ = topic.ParseName(s + n.String())
			}
			for a := auth.Publish; a <= auth.Receive; a++ {
				if g, w := got.Allow(a, n), want.Allow(a, n); (g == nil) != (w == nil) {
					t.Fatalf("%v on %q: %v, want %v", a, n, g, w)
				}
				if g, w := got.Decide(a, n), want.Decide(a, n); g != w {
					t.Fatalf("%v on %q: %v, want %v", a, n, g, w)
				}
			}
			if got.Receives(n) != want.Receives(n) || got.Present(n) != want.Present(n) {
				t.Fatalf("%q is received %v and shown as %q, want %v and %q", n, got.Receives(n), got.Present(n), want.Receives(n), want.Present(n))
			}
			if g, w := got.DecideFilter(f), want.DecideFilter(f); g != w || (got.AllowFilter(f) == nil) != w.Allowed {
				t.Fatalf("subscribe to %q: %v, want %v", f, g, w)
			}
			if got.ReceivesAll(f) != want.ReceivesAll(f) {
				t.Fatalf("ReceivesAll(%q): %v", f, got.ReceivesAll(f))
			}
			gn, _ := got.Resolve(n)
			wn, _ := want.Resolve(n)
			gf, _ := got.ResolveFilter(f)
			wf, _ := want.ResolveFilter(f)
			if gn != wn || gf != wf {
				t.Fatalf("%q and %q stand for %q and %q, want %q and %q", n, f, gn, gf, wn, wf)
			}
		}
	})
}

func filterOf(t *rapid.T, s string) topic.Filter {
	f, err := topic.ParseFilter(s)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// Without a part of its own a client may do nothing of what the others may.
func TestCommonOfNobody(t *testing.T) {
	common := auth.NewCommon([]string{"r/"}, []auth.Rule{{Action: auth.Publish, Filter: filter(t, "r/+/#")}, {Action: auth.Subscribe, Filter: filter(t, "r/+/#")}}, nil)
	for _, own := range []string{"", "/"} {
		g := auth.NewGrant(auth.Spec{Common: common, Own: own})
		for _, s := range []string{"r/", "r//", "r//b", "r/a/b"} {
			if g.Allow(auth.Publish, name(t, s)) == nil || g.AllowFilter(filter(t, s)) == nil || g.AllowFilter(filter(t, s+"/#")) == nil {
				t.Errorf("without a part of its own, %q is allowed", s)
			}
		}
	}
}
