package mapping

import "testing"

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
