package privacy

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// An upload is a request over HTTP/1 whose body the test sends by hand.
type upload struct {
	*tls.Conn
	answers *bufio.Reader
}

// begin sends the head of a request. It ends with the given lines.
func (k keyHolder) begin(port int, path, lines string) upload {
	conn, err := tls.Dial("tcp", fmt.Sprint("localhost:", port), k.d.Server.TLS())
	require.OK(k.d.T, err)
	k.d.T.Cleanup(func() { conn.Close() })
	require.OK(k.d.T, conn.SetDeadline(time.Now().Add(fixture.Timeout)))
	_, err = fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: localhost\r\nAuthorization: %s\r\n%s\r\n\r\n", path, k.authorization(), lines)
	require.OK(k.d.T, err)
	return upload{conn, bufio.NewReader(conn)}
}

// answered reads a whole answer, and checks its status.
func (u upload) answered(t *testing.T, status int) http.Header {
	t.Helper()
	res, err := http.ReadResponse(u.answers, nil)
	require.OK(t, err)
	text, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != status {
		t.Fatalf("got %d %.300s (%v), want %d", res.StatusCode, text, err, status)
	}
	return res.Header
}

func TestUploadsShareABudget(t *testing.T) {
	t.Parallel()
	files := &fixture.Installation{Endpoint: fixture.Endpoint{T: t}, Home: t.TempDir()}
	d := fixture.NewFleet(t, "--config", files.File("keepmq.yaml", "https: {max_requests: 32}"))
	port, path := d.Server.HTTPSPort, "/api/v1/orgs/"+d.Org+"/edge-variables"
	const large, chunked = "Content-Length: 3700000", "Transfer-Encoding: chunked"
	const expect = "\r\nExpect: 100-continue" // the server answers 100 when it begins to read
	viewer, flood := newKeyHolder(d, "viewer"), newKeyHolder(d, "owner")
	viewer.begin(port, path, large).answered(t, http.StatusForbidden)
	viewer.begin(port, path, chunked+expect).answered(t, http.StatusForbidden)

	first := flood.begin(port, path, large+expect)
	first.answered(t, http.StatusContinue)
	more := []upload{flood.begin(port, path, chunked+expect)}
	for range 20 {
		more = append(more, flood.begin(port, path, large))
	}
	for _, u := range more {
		if u.answered(t, http.StatusTooManyRequests).Get("Retry-After") == "" {
			t.Error("no Retry-After")
		}
	}
	flood.gets("^200", "GET devices")
	d.Get("200", "/healthz")
	d.Get(`200 (?s:.*)keepmq_http_requests_shed_total 21\n`, "/metrics", "Authorization", "Bearer "+d.API.Token())
	d.Org = "plain1"
	newKeyHolder(d, "owner").begin(port, "/api/v1/orgs/plain1/edge-variables", large+expect).answered(t, http.StatusContinue)

	first.Close()
	flood.begin(port, path, large+expect).answered(t, http.StatusContinue)
}

// Many clients send the whole body before they read anything.
func TestTooLargeIsReadable(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	owner, web := newKeyHolder(d, "owner"), d.Server.HTTPSPort
	const asJSON, asForm = "application/json", "application/x-www-form-urlencoded"
	body := `"` + strings.Repeat("x", 12<<20)
	for _, c := range []struct {
		port       int
		path, kind string
	}{
		{web, "/api/v1/orgs/" + d.Org + "/edge-variables", asJSON},
		{web, "/api/v1/sign-in", asJSON},
		{web, "/api/v0002/device/types", asJSON},
		{web, "/oauth/token", asForm},
		{web, "/sign-in", asForm},
		{d.Server.MQTTPort, "/api/v0002/application/types/sensor/devices/sensor-1/events/e", asJSON},
	} {
		for framing, sent := range map[string]string{
			fmt.Sprint("Content-Length: ", len(body)): body,
			"Transfer-Encoding: chunked":              fmt.Sprintf("%x\r\n%s\r\n0\r\n\r\n", len(body), body),
		} {
			t.Run(c.path+" "+framing, func(t *testing.T) {
				u := owner.begin(c.port, c.path, framing+"\r\nContent-Type: "+c.kind)
				if _, err := io.WriteString(u, sent); err != nil {
					t.Fatal(err)
				}
				u.answered(t, http.StatusRequestEntityTooLarge)
			})
		}
	}
}
