package transfer

import (
	"net/http"
	"testing"

	"github.com/keepmq/keepmq/internal/iam"
)

type writeCounter int

func (c *writeCounter) Write(p []byte) (int, error) {
	*c++
	return len(p), nil
}

func TestPartWithoutLinesKeepsTheDownloadAlive(t *testing.T) {
	t.Parallel()
	var writes writeCounter
	x := &export{api: Local(http.NotFoundHandler(), iam.Actor{}), out: &writes, kept: map[string][]object{"types": make([]object, 3)}}
	if err := x.writePart(t.Context(), partNamed("type-schemas")); err != nil || writes != 3 {
		t.Errorf("got %d writes and %v, want one for each type", writes, err)
	}
}
