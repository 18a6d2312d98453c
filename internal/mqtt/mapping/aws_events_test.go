package mapping

import (
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

func TestAWSTemplatesThatAreRefused(t *testing.T) {
	t.Parallel()
	for _, m := range []Mapping{
		{Events: []string{"$aws/things/{device}/shadow/update"}},
		{AWSShadow: true, Events: []string{"$aws/things/{device}/shadow/update/documents"}},
		{AWSShadow: true, Events: []string{"$aws/things/{device}/shadow/name/#/update"}},
		{AWSShadow: true, Events: []string{"$aws/reports/other/{device}/shadow"}},
		{AWSShadow: true, Commands: []string{"$aws/rules/r/{device}"}},
		{AWSShadow: true, State: "$aws/rules/r/{device}"},
	} {
		if m.Check() == nil {
			t.Errorf("%+v is accepted", m)
		}
	}
}

// Before a type takes any topic of basic ingest, those topics carry ordinary messages, and the owner is told.
func TestIngestWithoutATemplate(t *testing.T) {
	t.Parallel()
	table, err := NewTable(map[string]*Mapping{"meter": {AWSShadow: true}})
	require.OK(t, err)
	name, err := topic.ParseName("$aws/rules/store/m1")
	require.OK(t, err)
	miss, ok := table.NearMiss(name)
	if !ok || !strings.Contains(table.Advice(miss, name), "not recorded") || !table.AWS().Ingest[0].Match(name) {
		t.Errorf("the near miss is %+v, and %+v is served", miss, table.AWS())
	}
}
