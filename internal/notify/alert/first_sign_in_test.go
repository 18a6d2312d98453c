package alert

import (
	"testing"

	"github.com/keepmq/keepmq/internal/iam/registry"
)

func TestFirstConsoleSignInIsNoNews(t *testing.T) {
	cli := registry.Session{Purpose: registry.ForCLI, Address: "127.0.0.1"}
	browser := registry.Session{Purpose: registry.ForConsole, Address: "::1"}
	if !firstOfItsKind(browser, []registry.Session{cli}) {
		t.Error("the first browser on the same machine is news")
	}
	if firstOfItsKind(browser, []registry.Session{cli, browser}) {
		t.Error("a second browser is not checked")
	}
	if browser.Address = "198.51.100.1"; firstOfItsKind(browser, []registry.Session{cli}) {
		t.Error("a browser in another network is not checked")
	}
}
