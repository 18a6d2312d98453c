package quickstart_test

import (
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/integration/quickstart"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// FuzzVerify: whatever a stranger calls itself, it stays in its organisation, and
// publishes on topics of one device at most.
func FuzzVerify(f *testing.F) {
	for _, s := range []string{"d:quickstart:pump:p1", "a:quickstart:viewer", "d:abc123:pump:p1", "d:quickstart:a:b:c", ":quickstart:", "d:quickstart:+:#"} {
		f.Add(s)
	}
	everything, err := topic.ParseFilter("#")
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, client string) {
		g, err := quickstart.Beside(&others{}).Verify(t.Context(), auth.Credentials{ClientID: client})
		if err != nil {
			return
		}
		p := g.Principal()
		if p.Org != quickstart.Org || !g.Separate() || g.Retain() || g.AllowFilter(everything) == nil {
			t.Fatalf("%q: %+v", client, g.Ref())
		}
		if p.Kind != auth.Device {
			return
		}
		typ, id := p.TypeAndID()
		if client != "d:quickstart:"+typ+":"+id || strings.ContainsAny(typ+id, "/+#:") {
			t.Fatalf("%q is %q of type %q", client, id, typ)
		}
	})
}
