package crash

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"sync"
	"testing"
	"time"

	keepmq "github.com/keepmq/keepmq/client"
)

var fullSize = flag.Bool("full-size", false, "measure a file of 3 GiB, and a rollout to 10,000 devices")

func newSizeDesk(t *testing.T) (d *desk, measure func(what string, do func())) {
	if !*fullSize {
		t.Skip("needs -full-size")
	}
	d = newFleetDesk(t)
	return d, func(what string, do func()) {
		began := time.Now()
		do()
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", d.s.PID()))
		t.Logf("%s: %.1f s, server %s", what, time.Since(began).Seconds(), regexp.MustCompile(`VmHWM.*`).Find(status))
	}
}

func TestFullSizeFile(t *testing.T) {
	d, measure := newSizeDesk(t)
	for _, mib := range []int64{300, 3072} {
		d.must(os.Truncate(d.file("image", ""), mib<<20))
		measure(fmt.Sprint("push of ", mib, " MiB"), func() { d.typed(fmt.Sprint("artifact push os ", mib, " image"), "available") })
		measure("pull", func() { d.typed("artifact pull os -o copy", "Verified") })
	}
}

func TestFullSizeRollout(t *testing.T) {
	d, measure := newSizeDesk(t)
	const devices, workers = 10_000, 20
	d.typed("limit set org.request_rate=100000", "")
	d.typed("type create pump", "")
	accounts := make([]struct{ Token string }, devices)
	for i := range accounts {
		d.api.Call(http.MethodPost, "/orgs/"+d.org+"/devices", map[string]string{"type": "pump", "id": fmt.Sprint(i)}, &accounts[i])
	}
	d.api.Push(d.org, "firmware", "2", make([]byte, 100_000))
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: d.s.TLS(), MaxIdleConnsPerHost: workers}}
	poll := func(i, running int) int {
		address := fmt.Sprintf("https://pump:%d:%s@localhost:%d/ota/%s/update/firmware/file?version=%d", i, accounts[i].Token, d.s.HTTPSPort, d.org, running)
		res, err := web.Get(address)
		d.must(err)
		defer res.Body.Close()
		_, err = io.Copy(io.Discard, res.Body)
		d.must(err)
		return res.StatusCode
	}
	measure("rollout", func() {
		d.api.Call(http.MethodPost, "/orgs/"+d.org+"/rollouts", keepmq.Plan{Artifact: "firmware", Type: "pump", Soak: "0s"}, nil)
		var all sync.WaitGroup
		for first := range workers {
			all.Go(func() {
				for i := first; i < devices; i += workers {
					d.await("the device has its turn", func() bool { return poll(i, 1) == http.StatusOK })
					poll(i, 2)
				}
			})
		}
		all.Wait()
		d.awaitRollout("done")
	})
	d.typed("rollout status", "10000 healthy")
}
