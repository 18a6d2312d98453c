package node

import (
	"io"
	"net"
	"strings"
	"testing"
)

func TestRoleFolderKeepsToItsOwner(t *testing.T) {
	f := &folder{path: t.TempDir()}
	for _, c := range []struct {
		role, installation string
		ok                 bool
	}{{"broker", "a", true}, {"history", "b", false}, {"", "b", false}, {"broker", "a", true}} {
		near, far := net.Pipe()
		go func() {
			_, _ = io.WriteString(far, strings.Repeat(c.installation, installationSize))
			_, _ = far.Read(make([]byte, 1))
		}()
		if claimed, greeted := f.claim(c.role), f.greetIdentity(near); (claimed == nil) != c.ok || (greeted == nil) != c.ok {
			t.Errorf("%+v: %v; %v", c, claimed, greeted)
		}
	}
}
