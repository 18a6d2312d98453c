package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/keepmq/keepmq/internal/base/sleep"
)

// edgeSettle is the warm-up that keeps an agent's enrolment and the trial of its configuration out of the measurement.
const edgeSettle = 20 * time.Second

// meterConfiguration is the configuration from the guide "Read a Modbus meter", with placeholders for the address and further source keys.
const meterConfiguration = `host: false
sources:
  - name: meter
    address: modbus://%s
    %s
    points:
      - {name: Voltage, input: 0, type: float32, unit: V}
      - {name: Current, input: 6, type: float32, unit: A}
      - {name: Power, input: 52, type: float32, unit: W}
      - {name: Energy, input: 342, type: float32, unit: kWh}
`

// An edgeCase is an agent whose costs are measured.
type edgeCase struct {
	name          string
	configuration string // "": none
}

func edgeCases(meter string) []edgeCase {
	eachSecond := fmt.Sprintf(meterConfiguration, meter, "")
	slow := fmt.Sprintf(meterConfiguration, meter, "interval: 10s")
	return []edgeCase{
		{"no configuration", ""},
		{"own sensors, batch 5m", "sources: []\nbatch: 5m"},
		{"meter", eachSecond},
		{"meter, batch 0s", eachSecond + "batch: 0s"},
		{"meter, batch 5m", eachSecond + "batch: 5m"},
		{"meter every 10s", slow},
		{"meter every 10s, batch 5m", slow + "batch: 5m"},
		{"no readings", "sources: []\nhost: false"},
	}
}

// edgeUse is the bytes that an agent has used so far.
type edgeUse struct{ link, headers, disk int64 }

// edgeRow measures the network traffic and disk writes of edge agents. The agents of one build run concurrently.
func edgeRow(ctx context.Context, b *bench, r *Result) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	meter, err := serveLoopback(ctx, serveMeter)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "keepmq-bench-edge")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	cases := edgeCases(meter)
	return b.each(ctx, r, isSingleServer, func(p Peer) error {
		used, err := p.(keepmq).measureAgents(ctx, filepath.Join(dir, p.Name()), cases, b.edge)
		if err != nil {
			return err
		}
		r.Peers = append(r.Peers, p.Name())
		perDay := 24 / b.edge.Hours() / 1e6
		for _, c := range cases {
			if u, ok := used[c.name]; ok {
				r.add(c.name+": link, MB a day", p.Name(), float64(u.link)*perDay)
				r.add(c.name+": with TCP/IP", p.Name(), float64(u.link+u.headers)*perDay)
				r.add(c.name+": disk, MB a day", p.Name(), float64(u.disk)*perDay)
			}
		}
		return nil
	})
}

// measureAgents returns the bytes that each case uses within d.
func (k keepmq) measureAgents(ctx context.Context, dir string, cases []edgeCase, d time.Duration) (map[string]edgeUse, error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	server, err := k.Start(ctx, dir)
	if err != nil {
		return nil, err
	}
	defer server.proc.stop()
	if err := server.api.post(ctx, "/orgs", map[string]string{"id": "plant1"}, new(any)); err != nil {
		return nil, err
	}
	if err := server.api.post(ctx, "/orgs/plant1/types", map[string]string{"id": "cabinet"}, new(any)); err != nil {
		return nil, err
	}
	var mu sync.Mutex // guards used
	used := map[string]edgeUse{}
	agents, ctx := errgroup.WithContext(ctx)
	for i, c := range cases {
		if k.name == baselineCommit && strings.Contains(c.configuration, "batch") {
			continue
		}
		agents.Go(func() error {
			u, err := k.measureAgent(ctx, server, filepath.Join(dir, fmt.Sprint("agent-", i)), c, d)
			mu.Lock()
			defer mu.Unlock()
			used[c.name] = u
			return err
		})
	}
	err = agents.Wait()
	return used, err
}

func (k keepmq) measureAgent(ctx context.Context, server *Broker, dir string, c edgeCase, d time.Duration) (edgeUse, error) {
	link := new(countedLink)
	agent, err := k.startAgent(ctx, server, link, dir, c.configuration)
	if err != nil {
		return edgeUse{}, err
	}
	defer agent.stop()
	var marks [2]edgeUse
	for i, wait := range []time.Duration{edgeSettle, d} {
		if !sleep.For(ctx, wait) {
			return edgeUse{}, ctx.Err()
		}
		marks[i].link, marks[i].headers = link.totals()
		marks[i].disk, err = writtenBy(agent.cmd.Process.Pid)
		if err != nil {
			return edgeUse{}, err
		}
	}
	var status struct {
		Wanted, Running int
		Problems, Gaps  []any
		Uplink          struct{ Connected bool }
	}
	if err := server.api.call(ctx, http.MethodGet, "/orgs/plant1/edge/"+filepath.Base(dir), nil, &status); err != nil {
		return edgeUse{}, err
	}
	if !status.Uplink.Connected || status.Wanted != status.Running || len(status.Problems)+len(status.Gaps) > 0 {
		return edgeUse{}, fmt.Errorf("%s: the agent is not healthy: %+v: %s", c.name, status, agent.log)
	}
	return edgeUse{marks[1].link - marks[0].link, marks[1].headers - marks[0].headers, marks[1].disk - marks[0].disk}, nil
}

// startAgent creates a device with the name of dir, and runs its agent with default flags.
func (k keepmq) startAgent(ctx context.Context, server *Broker, link *countedLink, dir, configuration string) (*process, error) {
	id := filepath.Base(dir)
	if err := server.api.post(ctx, "/orgs/plant1/devices", map[string]string{"type": "cabinet", "id": id}, new(any)); err != nil {
		return nil, err
	}
	var enrolment struct{ Token string }
	if err := server.api.post(ctx, "/orgs/plant1/devices/cabinet/"+id+"/enrolments", struct{}{}, &enrolment); err != nil {
		return nil, err
	}
	if configuration != "" {
		if err := server.api.post(ctx, "/orgs/plant1/edge/"+id+"/versions", map[string]string{"text": configuration}, new(any)); err != nil {
			return nil, err
		}
	}
	api, err := url.Parse(server.api.base)
	if err != nil {
		return nil, err
	}
	web, err := link.forward(ctx, "127.0.0.1:"+api.Port())
	if err != nil {
		return nil, err
	}
	broker, err := link.forward(ctx, server.Addr)
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, k.path, "edge", "--dir", dir, "--server", "https://"+web, "--broker", broker, "--ca", server.rootFile)
	cmd.Env = []string{"KEEPMQ_ENROLMENT_TOKEN=" + enrolment.Token}
	return launch(cmd)
}

// writtenBy returns the bytes that a process has sent to the disk, without the file system's journal.
func writtenBy(pid int) (bytes int64, err error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	if err != nil {
		return 0, err
	}
	_, value, found := strings.Cut(string(text), "\nwrite_bytes:")
	if !found {
		return 0, errors.New("the kernel does not count the writes of a process")
	}
	_, err = fmt.Sscan(value, &bytes)
	return bytes, err
}
