package console

import (
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/iam/records"
)

func TestSnippetsWithAnIPAddress(t *testing.T) {
	h, err := newHowTo(newClient(Server{Host: "192.0.2.5", MQTTPort: 8883}, records.Org{ID: "abc123"}).device("pump", "p1"))
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range h.Kits {
		if needsName := strings.HasPrefix(k.Name, "watson"); strings.Contains(k.Snippet, "192.0.2.5") == needsName {
			t.Errorf("%s has the wrong host:\n%s", k.Name, k.Snippet)
		}
	}
}
