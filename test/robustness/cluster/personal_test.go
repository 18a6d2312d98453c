package cluster

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// A person is deleted through one follower while she reads through the other. Then the leader dies.
func TestDeletionAcrossNodes(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	leader := s.leader(0)
	hers, other := s.except(leader)[0], s.except(leader)[1]
	org := s.users[0].org
	var invitation struct{ Code string }
	var ann struct{ Token string }
	other.call("POST", "/orgs/"+org+"/invitations", object{"email": "ann@example.com", "role": "owner"}, &invitation)
	require.OK(t, hers.do("", "POST", "/join", object{"code": invitation.Code, "name": "Ann Lee"}, &ann))
	verifyAudit := s.watchAudit()

	var trace struct{ ID string }
	require.OK(t, hers.do(ann.Token, "POST", "/orgs/"+org+"/traces", object{"client": "nobody"}, &trace))
	request, err := http.NewRequestWithContext(t.Context(), "GET", "https://"+hers.https+"/api/v1/orgs/"+org+"/traces/"+trace.ID+"/events", nil)
	require.OK(t, err)
	request.Header.Set("Authorization", "Bearer "+ann.Token)
	stream, err := web(s.tls).Do(request)
	require.OK(t, err)
	defer stream.Body.Close()
	require.OK(t, matches("200", stream.Status))
	c := hers.client(account{Username: "use-access-token", Password: ann.Token}.as("a:" + org + ":ann"))
	require.OK(t, c.subscribe("news", 0))

	other.call("POST", "/people/ann@example.com/delete", object{}, nil)
	deleted := time.Now()
	_, _ = next[*mqtt.Connack](c) // none comes
	s.within(maxRevocation, deleted, "deleted: disconnected")
	_, _ = io.Copy(io.Discard, stream.Body) // it is cut
	s.within(maxRevocation, deleted, "deleted: her stream ended")
	for _, n := range s.nodes {
		require.OK(t, matches(": 401 ", n.do(ann.Token, "GET", "/me", nil, nil)))
	}

	leader.kill()
	s.served(hers, other)
	leader.start()
	s.healthy()
	verifyAudit()
	require.EventuallyOK(t, timeout, "the erasure is complete", func() error { return matches(`audit\.redact`, hers.keepmq("audit", "export", "--org", org)) })
	export := hers.keepmq("audit", "export", "--org", org)
	named := strings.Contains(export, "ann@example.com") || strings.Contains(export, "Ann Lee")
	require.OK(t, expect(!named && strings.Contains(export, "audit.redact"), "the organisation's log: %s", export))
	var signer struct {
		Key string `json:"verifier_key"`
	}
	hers.call("GET", "/audit/checkpoint", nil, &signer)
	hers.keepmq("audit", "verify", s.file("export", export), "--verifier-key", signer.Key)
	s.finish()
}
