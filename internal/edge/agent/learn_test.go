package agent

import (
	"slices"
	"testing"
)

// A device takes the roots that the server names, unless it could not verify the
// server with them.
func TestLearn(t *testing.T) {
	a, next, stranger := newAuthority(t), newAuthority(t), newAuthority(t)
	f := testFolder(t, t.TempDir())
	d := &device{home: f, server: a.server(), settings: settings{Server: a.url, Broker: "h:1", CA: string(a.pem())}}
	learn := func(named []byte, want string, instead bool) {
		t.Helper()
		a.set(func() { a.named = named })
		err := d.learn(t.Context())
		kept, loadErr := loadSettings(f)
		if loadErr != nil {
			t.Fatal(loadErr)
		}
		if d.settings.Learned != want || kept.Learned != want || d.settings.Instead != instead {
			t.Errorf("learned %q, instead: %v; want %q, %v (%v)", d.settings.Learned, d.settings.Instead, want, instead, err)
		}
	}
	for _, bad := range [][]byte{nil, []byte("<html>")} {
		learn(bad, "", false)
	}
	learn(next.pem(), string(next.pem()), false) // beside what was given
	both := slices.Concat(a.pem(), next.pem())
	learn(both, string(both), true)
	if _, _, err := d.server.authorities(t.Context()); err != nil {
		t.Errorf("the server is not known any more: %v", err)
	}
	learn(stranger.pem(), string(both), true)

	// The same file given again changes nothing, another one does.
	if s := d.settings.with(Config{CA: a.pem()}); s != d.settings {
		t.Error("the roots are forgotten at the next start")
	}
	if s := d.settings.with(Config{CA: next.pem()}); s.Learned != "" || s.Instead {
		t.Error("a new CA file is not looked at")
	}
	// What was given and is not the server's stays trusted.
	d.settings = settings{Server: a.url, Broker: "h:1", CA: string(a.pem()) + string(stranger.pem())}
	learn(both, string(both), false)
	if n := len(d.roots.Load().Subjects()); n != 3 { //nolint:staticcheck // not the system's pool
		t.Errorf("%d roots are trusted, want 3", n)
	}
}
