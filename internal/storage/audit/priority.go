package audit

import (
	"strings"

	"github.com/keepmq/keepmq/internal/storage/store"
)

// priority says whether an action must work on a full disk: whatever takes access
// away or frees space, and signing in to do so.
func priority(action string) store.Priority {
	noun, verb, _ := strings.Cut(action, ".")
	switch noun {
	case "lock", "signin", "signout", "session", "password", "queue", "incident":
		return store.Urgent
	}
	switch verb {
	case "delete", "remove", "revoke", "disable", "rotate", "detach", "end", "reset", "unpair", "expire", "retire", "quarantine":
		return store.Urgent
	}
	return store.Ordinary
}
