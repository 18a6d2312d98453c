package alert

import (
	"testing"

	"github.com/keepmq/keepmq/internal/iam/people"
)

func TestFirstConsoleSignInIsNoNews(t *testing.T) {
	cli := people.Session{Purpose: people.ForCLI, Address: "127.0.0.1"}
	browser := people.Session{Purpose: people.ForConsole, Address: "::1"}
	if !firstOfItsKind(browser, []people.Session{cli}) {
		t.Error("the first browser on the same machine is news")
	}
	if firstOfItsKind(browser, []people.Session{cli, browser}) {
		t.Error("a second browser is not checked")
	}
	if browser.Address = "198.51.100.1"; firstOfItsKind(browser, []people.Session{cli}) {
		t.Error("a browser in another network is not checked")
	}
}
