package operations

import (
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

func TestSecurityTxt(t *testing.T) {
	t.Parallel()
	d := fixture.NewEmpty(t, filepath.Join(t.TempDir(), "data"))
	d.Get("^404 .*security.contact", "/.well-known/security.txt")
	d.Server.Stop()
	d.Args = []string{"--config", d.File("keepmq.yaml", "security: {contact: [security@example.com, 'tel:+1-201-555-0123'], policy: 'https://example.com/p'}")}
	d.Start()

	answer := d.Request(http.MethodGet, "/.well-known/security.txt", "")
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	require.OK(t, err)
	want := regexp.MustCompile(`^Contact: mailto:security@example.com\nContact: tel:\+1-201-555-0123\nPolicy: https://example.com/p\nExpires: (\S+)\n$`)
	match := want.FindSubmatch(text)
	if match == nil || answer.Header.Get("Content-Type") != "text/plain; charset=utf-8" {
		t.Fatalf("got %v\n%s", answer.Header, text)
	}
	expires, err := time.Parse(time.RFC3339, string(match[1]))
	if left := time.Until(expires); err != nil || left <= 0 || left > 365*24*time.Hour {
		t.Errorf("it expires at %s", match[1])
	}
}
