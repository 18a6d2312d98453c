package mgmt

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
)

func TestPatternsOfAnActionAreBounded(t *testing.T) {
	action := func(pattern string, parameters int) BundleAction {
		var a BundleAction
		for i := range parameters {
			a.Parameters = append(a.Parameters, BundleParameter{Name: fmt.Sprint("p", i), Pattern: pattern})
		}
		return a
	}
	check := func(a BundleAction) error { return Bundle{ID: "b", Actions: map[string]BundleAction{"a": a}}.check() }
	require.OK(t, check(action(`[a-z0-9]{1,128}`, maxParameters)))
	for name, a := range map[string]BundleAction{
		"one large pattern": action(strings.Repeat(`.{1000}`, 1000), 1),
		"many patterns":     action(`.{1000}`, maxParameters),
	} {
		_, stored := a.complete(nil)
		for _, err := range []error{check(a), stored} {
			if errs.CodeOf(err) != errs.Invalid || !strings.Contains(errs.Message(err), "20000 parts") {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}
