package operations

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/client"
	"github.com/keepmq/keepmq/test/framework/server"
)

// retainedTopics reads all pages of a list.
func (p plant) retainedTopics(filter string, pageSize int) (topics []string) {
	p.t.Helper()
	for after := ""; ; {
		var page keepmq.ListRetainedTopic
		p.call(http.MethodGet, fmt.Sprintf("/retained?filter=%s&limit=%d&after=%s", url.QueryEscape(filter), pageSize, after), nil, &page)
		for _, m := range page.Items {
			topics = append(topics, m.Topic)
		}
		if page.Next == "" {
			return topics
		}
		after = page.Next
	}
}

func TestRetainedCommands(t *testing.T) {
	t.Parallel()
	p := startPlant(t)
	other := p.newOrg("plain")
	other.dial(other.user(object{"name": "ann"})).retain("site/1/a", "theirs")
	login := p.user(object{"name": "ann"})
	ann := p.dial(login)
	const binary, odd = "\x00\xff\x1b[2J\r\n", "/odd/../a b?&%2F/é/"
	long := "long/" + strings.Repeat("é<", 700)
	topics := []string{odd, long + "1", long + "2", "site/1/a", "site/1/b", "site/2/a"}
	for _, name := range topics {
		ann.retain(name, binary)
	}

	p.prints(`^TOPIC.*\nsite/1/a +8 +1 +20.* user:`+p.org+`:ann\nsite/2/a .*\n$`, "retained", "list", "site/+/a")
	if got := p.retainedTopics("#", 1); !slices.Equal(got, topics) {
		t.Errorf("the pages have %q", got)
	}
	if got := p.prints("", "retained", "show", odd); got != binary {
		t.Errorf("the payload is %q", got)
	}
	p.refuses("has no retained message", "retained", "show", "site")
	p.refuses("retained list", "retained", "show", "site/#")
	p.refuses("filter: .*site/#", "retained", "list", "a/#/b")
	p.refuses("not a position", "retained", "list", "--after", "x")
	p.refuses("is empty", "retained", "delete", "", "--yes")

	// Nobody gets more than over MQTT.
	p.call(http.MethodPost, "/groups", object{"id": "hall"}, nil)
	stranger := other.withKey(object{"role": "owner"})
	stranger.org = p.org
	for why, who := range map[string]plant{
		"event:receive":   p.withKey(object{"role": "auditor"}),
		"command:receive": p.withKey(object{"role": "PD_VISUALIZATION_APP"}),
		"limited":         p.withKey(object{"role": "member", "limited": true, "groups": []string{"hall"}}),
		"organisation":    stranger,
	} {
		who.refuses(why, "retained", "list")
		who.refuses(why, "retained", "show", "site/1/a")
		who.refuses(why, "retained", "delete", "#", "--yes")
	}
	analyst := p.withKey(object{"role": "PD_ANALYST_USER"})
	analyst.prints("site/1/a", "retained", "list")
	analyst.refuses("right to publish", "retained", "delete", "#", "--yes")

	p.refuses("Delete 2 retained messages on site/./a.*(?s).*nothing was deleted", "retained", "delete", "site/+/a")
	p.prints("Would delete 6 ", "retained", "delete", "#", "--dry-run")
	p.prints("No retained message matches", "retained", "delete", "nothing/#")
	login.ClientID = "watcher"
	watcher := p.dial(login, "site/2/#")
	watcher.gets("site/2/a", binary)
	p.prints("Deleted 1 retained message\\.", "retained", "delete", odd, "--yes")
	_, err := p.try("yes", "retained", "delete", "site/+/a")
	require.OK(t, err)
	watcher.gets("site/2/a", "")

	p.server.Kill()
	p.server = server.Start(t, p.server.Dir, "--https", fmt.Sprint("127.0.0.1:", p.server.HTTPSPort))
	p.api = p.api.On(p.server)
	if got := p.retainedTopics("#", 100); !slices.Equal(got, []string{long + "1", long + "2", "site/1/b"}) {
		t.Errorf("after a crash there are %q", got)
	}
	other.prints("^theirs$", "retained", "show", "site/1/a")
	p.prints(`(?s)retained\.delete.*site/\+/a.*"messages": 2`, "audit", "list", "--json")
}

// Deleting a provider has the effect that it has over MQTT: its devices become unreachable.
func TestRetainedInHome(t *testing.T) {
	t.Parallel()
	p := startPlant(t).newOrg("home")
	lamps := p.dial(p.user(object{"name": "lamps", "role": "provider"}))
	lamps.retain("provider/lamps", `{"id":"lamps"}`)
	lamps.retain("device/lamp", `{"root":"lamps/lamp","providerID":"lamps"}`)
	actor := p.dial(p.user(object{"name": "phone", "role": "actor"}), "current/#")
	p.prints("Deleted 1 ", "retained", "delete", "provider/+", "--yes")
	actor.gets("current/lamps/lamp/reachable", "0")
}

func TestRetainedInBulk(t *testing.T) {
	t.Parallel()
	const n = 100_000
	p := startPlant(t)
	p.call(http.MethodPatch, "/limits", object{"client.message_rate": 500_000}, nil)
	ann := p.dial(p.user(object{"name": "ann"}))
	var stored sync.WaitGroup
	for i := range n {
		stored.Add(1)
		m := client.Message{Topic: fmt.Sprintf("site/%06d", i), Payload: []byte("21.5"), QoS: 1, Retain: true}
		require.OK(t, ann.PublishAsync(t.Context(), m, func(error) { stored.Done() }))
	}
	stored.Wait()
	began := time.Now()
	topics := p.retainedTopics("site/#", 1000)
	if !slices.IsSorted(topics) || len(topics) != n || len(slices.Compact(topics)) != n {
		t.Errorf("the pages have %d topics, or are out of order", len(topics))
	}
	listed := time.Now()
	p.prints("Deleted 100000 ", "retained", "delete", "site/#", "--yes")
	t.Logf("listed in %v, deleted in %v", listed.Sub(began), time.Since(listed))
	p.prints(`retained messages/count +0\n`, "org", "stats")
}
