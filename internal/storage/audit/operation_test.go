package audit

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// addOperated adds n events: of two organisations, of the installation, and what
// an administrator did to an organisation.
func addOperated(t testing.TB, l *Log, n int) {
	t.Helper()
	err := l.db.Update(store.ForAll(t.Context()), func(tx *store.Tx) error {
		for i := range n {
			e := event(i)
			e.Detail = map[string]any{"hidden": "of " + string(e.Org)}
			switch i % 4 {
			case 2:
				e.Org, e.Action, e.Detail = "", "person.update", nil
			case 3:
				e.Action, e.Detail = "org.limits", nil
			}
			if err := Append(t.Context(), tx, e); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

var operation = Scope{All: true, Operation: true}

// Whoever operates the installation sees what concerns that, and can verify the
// whole record without seeing more of it.
func TestOperationInBulk(t *testing.T) {
	testtier.Mark(t, testtier.NoRace)
	for _, n := range []int{0, 1, 3, 8, 2*verifyPage + 31} {
		l := newLog(t, 0)
		addOperated(t, l, n)
		early := checkpoint(t, l)
		addOperated(t, l, 9)
		shown := n/4*2 + max(0, n%4-2) + 4
		for _, kind := range []string{JSONLines, CSV} {
			text := exported(t, l, Export{Scope: operation, Kind: kind})
			v, err := VerifyExport(strings.NewReader(text), l.VerifierKey(), early, checkpoint(t, l))
			if err != nil || int(v.Records) != shown || int(v.Withheld) != n+9-shown || v.Removed != 0 || v.Part || v.Org != "" {
				t.Fatalf("%d as %s: %+v, %v", n, kind, v, err)
			}
			if strings.Contains(text, "hidden") {
				t.Errorf("%s shows what organisations did", kind)
			}
			some := exported(t, l, Export{Scope: Scope{Org: "abc123", Operation: true}, Kind: kind})
			if v, err := VerifyExport(strings.NewReader(some), l.VerifierKey()); err != nil || !v.Part || v.Org != "abc123" || strings.Contains(some, "hidden") {
				t.Errorf("of one organisation: %+v, %v", v, err)
			}
			some = exported(t, l, Export{Scope: operation, Kind: kind, Filter: Filter{Action: "org."}})
			if v, err := VerifyExport(strings.NewReader(some), l.VerifierKey()); err != nil || !v.Part || v.Records != int64(n/4+2) {
				t.Errorf("chosen: %+v, %v", v, err)
			}
		}
		if found := searchAll(t, l, operation, Filter{}, 100); len(found) != shown {
			t.Errorf("%d found, want %d", len(found), shown)
		}
		found, _, err := l.Search(t.Context(), operation, Filter{}, Page{Limit: 1000})
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range found {
			if r.Org != "" && r.Action != "org.limits" {
				t.Errorf("found %+v", r)
			}
		}
	}
}

func TestOperationTampering(t *testing.T) {
	l := newLog(t, 0)
	addOperated(t, l, 24)
	all := lines(exported(t, l, Export{Scope: operation, Kind: JSONLines}))
	whole := lines(exported(t, l, Export{Scope: Scope{All: true}, Kind: JSONLines}))
	bad := func(what string, changed []string) {
		t.Helper()
		if v, err := VerifyExport(strings.NewReader(joined(changed)), l.VerifierKey()); err == nil {
			t.Errorf("%s: verified as %+v", what, v)
		}
	}
	for i := 1; i < len(all); i++ {
		bad(fmt.Sprint("without line ", i), append(all[:i:i], all[i+1:]...))
		swapped := append([]string{}, all...)
		if i > 1 {
			swapped[i], swapped[i-1] = swapped[i-1], swapped[i]
			bad(fmt.Sprint("line moved ", i), swapped)
		}
		if !strings.HasPrefix(all[i], `{"withheld"`) {
			continue
		}
		shown := append([]string{}, all...)
		shown[i] = whole[i] // it is the record, and none of those that belong here
		bad(fmt.Sprint("shown ", i), shown)
	}
	// Who withholds one of the installation's own is found out by its number.
	for i, text := range whole {
		r, err := parseRecord([]byte(text), int64(i-1))
		if i == 0 || err != nil || r.Org != "" {
			continue
		}
		var tr tree
		leaf := tr.addLeaf(tlog.RecordHash([]byte(text)))[0]
		hidden := append([]string{}, all...)
		hidden[i] = fmt.Sprintf(`{"withheld":"%s"}`, leaf)
		bad(fmt.Sprint("withheld ", i), hidden)
	}
	bad("the head of a whole one", append([]string{whole[0]}, all[1:]...))
	bad("the head of it", append([]string{all[0]}, whole[1:]...))
}

// What is not kept any more of the installation's own record is accounted for.
func TestOperationAfterPruning(t *testing.T) {
	l := newLog(t, 0)
	addOperated(t, l, 24)
	if _, err := l.prune(t.Context(), 30, time.Now().Add(31*24*time.Hour)); err != nil {
		t.Fatal(err)
	}
	addOperated(t, l, 8)
	text := exported(t, l, Export{Scope: operation, Kind: JSONLines})
	v, err := VerifyExport(strings.NewReader(text), l.VerifierKey())
	if err != nil || v.Removed != 6 || v.Records == 0 {
		t.Fatalf("%+v, %v", v, err)
	}
}

// The statement and the function choose the same.
func TestOperationWhere(t *testing.T) {
	for _, action := range operations {
		if !strings.Contains(operationWhere, "'"+action+"'") {
			t.Errorf("%s is not in the statement", action)
		}
		if r := (Record{Org: "abc123", Action: action}); !r.ofOperation() {
			t.Errorf("%s", action)
		}
	}
	if n := strings.Count(operationWhere, "'") / 2; n != len(operations)+1 {
		t.Errorf("the statement has %d texts", n)
	}
	if (Record{Org: "abc123", Action: "device.create"}).ofOperation() || !(Record{Org: auth.OrgID("")}).ofOperation() {
		t.Error("of whom a record is does not count")
	}
}
