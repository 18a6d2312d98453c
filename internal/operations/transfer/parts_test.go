package transfer

import (
	"testing"

	"github.com/keepmq/keepmq/internal/operations/catalog"
)

func TestPartsWithoutARouteHaveAReader(t *testing.T) {
	t.Parallel()
	for _, p := range catalog.Parts {
		if p.Path == "" && p.Name != "organisation" && readers[p.Name] == nil {
			t.Errorf("the part %s has neither a path nor a reader", p.Name)
		}
	}
}
