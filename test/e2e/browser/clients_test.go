package browser

import (
	"net/http"
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/test/framework/server"
)

// Somebody compares a topic's messages, publishes to it, and follows it to the clients that receive it.
func TestTopicAndItsClients(t *testing.T) {
	t.Parallel()
	s := server.Start(t, filepath.Join(t.TempDir(), "data"))
	api := s.SignIn()
	api.Call(http.MethodPost, "/orgs", map[string]any{"id": "plant1", "profile": "plain"}, nil)
	var user struct{ Password string }
	api.Call(http.MethodPost, "/orgs/plant1/users", map[string]any{"name": "ann"}, &user)
	compare(t, run(t, s, "clients.mjs", map[string]any{"password": user.Password}), map[string]string{
		"changes":    `["-   \"serial\": 18446744073709551614,\n","+   \"serial\": 18446744073709551615,\n"]`,
		"pinned":     `[2,"This page does not have the message before it."]`,
		"plot seen":  `[true,true]`,
		"published":  `true`,
		"cleared":    `["",true]`,
		"large":      `"Only the start of a large message is compared."`,
		"draft":      `""`,
		"receivers":  `["queued (predicted)","delivered"]`,
		"client":     `["<b>archive","5","site/#"]`,
		"modules":    `{"badDiffs":0,"kept":499}`,
		"wrong":      `[]`,
		"complaints": `[]`,
	})
}
