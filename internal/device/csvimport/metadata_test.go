package csvimport

import (
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

func TestMetadataColumns(t *testing.T) {
	list, err := Parse([]byte("\ufeffID; Metadata.region ;metadata.zip;metadata.a.b\r\nm1;north;01067;x\r\nm2;;;\r\n"), "meter")
	require.OK(t, err)
	first, second := list.Devices[0].record(), list.Devices[1].record()
	if first.Metadata != `{"region":"north","zip":"01067"}` || second.Metadata != "" || !slices.Equal(list.Ignored, []string{"metadata.a.b"}) {
		t.Errorf("got %q and %q, ignoring %q", first.Metadata, second.Metadata, list.Ignored)
	}
}
