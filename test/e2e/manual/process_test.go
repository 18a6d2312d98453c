package manual

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/server"
)

// running is in what the edge agent and the simulator print once they are at work.
var running = regexp.MustCompile(`uplink: connected|devices are running|starting (http )?server at`)

// A process runs beside the reader's commands, as in another terminal.
type process struct {
	r      *reader
	output string // a folder with the files stdout and stderr
	pid    int
	ended  chan struct{}
}

func (r *reader) start(command string) *process {
	p := &process{r: r, output: r.TempDir(), ended: make(chan struct{})}
	stdout, err := os.Create(filepath.Join(p.output, "stdout"))
	require.OK(r.T, err)
	defer stdout.Close()
	stderr, err := os.Create(filepath.Join(p.output, "stderr"))
	require.OK(r.T, err)
	defer stderr.Close()

	cmd := r.shell(context.Background(), "exec env "+command)
	cmd.Stdout, cmd.Stderr = stdout, stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	require.OK(r.T, cmd.Start())
	p.pid = cmd.Process.Pid
	go func() {
		defer close(p.ended)
		_ = cmd.Wait() // a signal ends it
	}()
	r.Cleanup(func() {
		p.stop(syscall.SIGKILL)
		if r.Failed() {
			r.Logf("the log of %s:\n%s", command, p.stderr())
		}
	})
	return p
}

func (p *process) stdout() string { return p.r.read(filepath.Join(p.output, "stdout")) }
func (p *process) stderr() string { return p.r.read(filepath.Join(p.output, "stderr")) }

func (p *process) hasEnded() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// stop signals the process and its children, and waits for its end.
func (p *process) stop(signal syscall.Signal) {
	if p.hasEnded() {
		return
	}
	_ = syscall.Kill(-p.pid, signal) // it may have ended just now
	select {
	case <-p.ended:
	case <-time.After(server.StartTime):
		p.r.Errorf("a process did not end after %v", signal)
	}
}

// await waits until ready is true, and fails if the process ends before.
func (p *process) await(ready func() bool) {
	isReady := false
	require.Poll(server.StartTime, func() bool {
		isReady = ready()
		return isReady || p.hasEnded()
	})
	if !isReady {
		p.r.Fatalf("a process did not get ready:\n%s", p.stdout())
	}
}

func (p *process) awaitPort(port string) {
	p.await(func() bool {
		c, err := net.Dial("tcp", "127.0.0.1:"+port)
		if err == nil {
			c.Close()
		}
		return err == nil
	})
}

var configFlag = regexp.MustCompile(`--config (\S+)`)

// serve stops the server if it runs, and starts it with a command. It listens on loopback only.
func (r *reader) serve(command string) {
	if r.server != nil {
		r.server.stop(syscall.SIGINT)
	}
	var config string
	if m := configFlag.FindStringSubmatch(command); m != nil {
		config = r.read(m[1])
	}
	for key, port := range map[string]string{"mqtt": r.mqtt, "https": r.https} {
		if !strings.Contains(config, key+":\n  listen: \"127.0.0.1:") {
			command += " --" + key + " 127.0.0.1:" + port
		}
	}
	if strings.Contains(command, "--service") {
		r.startService(command)
		return
	}
	r.server = r.start(command)
	r.server.await(func() bool { return strings.Contains(r.server.stdout(), "KeepMQ is running") })
}

// startService waits as systemd does, until the server reports that it is ready.
func (r *reader) startService(command string) {
	socket := filepath.Join(r.TempDir(), "notify")
	notices, err := net.ListenPacket("unixgram", socket)
	require.OK(r.T, err)
	defer notices.Close()
	require.OK(r.T, notices.SetDeadline(time.Now().Add(server.StartTime)))
	r.server = r.start("NOTIFY_SOCKET=" + socket + " " + command)
	for {
		notice := make([]byte, 1024)
		n, _, err := notices.ReadFrom(notice)
		require.OK(r.T, err)
		if strings.Contains(string(notice[:n]), "READY=1") {
			return
		}
	}
}

// signIn pastes the line that the server's first start printed.
func (r *reader) signIn() {
	r.server.await(func() bool { return publishLine.MatchString(r.server.stdout()) })
	r.run(loginLine.FindString(r.server.stdout()))
}

// withServer gives the reader what most guides start from: a new server, to which it is signed in.
func (r *reader) withServer() {
	r.serve("keepmq serve")
	r.signIn()
	r.standIn("mq.example.com", "localhost")
}
