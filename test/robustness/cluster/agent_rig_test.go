package cluster

import (
	"io"
	"net"
	"net/http"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// startAgent creates a sensor through n, and runs an edge agent for it that dials these addresses.
func (n *node) startAgent(id, https, broker string, flags ...string) {
	devices := "/orgs/" + n.initial.Org + "/devices"
	var enrolment struct{ Token string }
	n.call(http.MethodPost, devices, object{"type": "sensor", "id": id}, nil)
	n.call(http.MethodPost, devices+"/sensor/"+id+"/enrolments", object{}, &enrolment)
	agent := exec.CommandContext(n.t.Context(), n.program, "edge", "--server", "https://"+https, "--broker", broker,
		"--ca", n.initial.CAFile, "--dir", n.t.TempDir(), "--token-stdin")
	agent.Args = append(agent.Args, flags...)
	agent.Stdin = strings.NewReader(enrolment.Token + "\n")
	require.OK(n.t, agent.Start())
	n.t.Cleanup(func() { _ = agent.Wait() })
}

// An alias stands for a DNS name. New connections to its addresses go to its target, and open ones stay where they are.
type alias struct {
	https, mqtt string
	target      atomic.Pointer[node]
}

func newAlias(n *node) *alias {
	a := &alias{}
	a.target.Store(n)
	a.https = forwardPort(n.t, func() string { return a.target.Load().https })
	a.mqtt = forwardPort(n.t, func() string { return a.target.Load().mqtt })
	return a
}

// forwardPort returns an address whose connections are passed on to target.
func forwardPort(t *testing.T, target func() string) string {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.OK(t, err)
	t.Cleanup(func() { ln.Close() })
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(to, from) // until either side hangs up
		to.Close()
	}
	go func() {
		for {
			in, err := ln.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", target())
			if err != nil {
				in.Close()
				continue
			}
			go pass(in, out)
			go pass(out, in)
		}
	}()
	return ln.Addr().String()
}
