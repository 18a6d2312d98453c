package opcua

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtool"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

const timeout = time.Minute

// issue makes a certificate, which is self-signed if there is no issuer.
func issue(name string, bits int, issuer *tls.Certificate) tls.Certificate {
	key := require.Value(rsa.GenerateKey(rand.Reader, bits))
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, URIs: []*url.URL{require.Value(url.Parse("urn:" + name))},
		NotBefore: time.Now().AddDate(-30, 0, 0), NotAfter: time.Now().AddDate(30, 0, 0),
		BasicConstraintsValid: true, IsCA: name == "ca",
		KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageContentCommitment | x509.KeyUsageKeyEncipherment |
			x509.KeyUsageDataEncipherment | x509.KeyUsageCertSign,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	if issuer == nil {
		issuer = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	der := require.Value(x509.CreateCertificate(rand.Reader, template, issuer.Leaf, key.Public(), issuer.PrivateKey))
	return tls.Certificate{Certificate: append([][]byte{der}, issuer.Certificate...), PrivateKey: key, Leaf: require.Value(x509.ParseCertificate(der))}
}

// The keys of 3,072 bits need two bytes for the size of the padding.
var (
	agentIdentity = sync.OnceValue(func() tls.Certificate { return issue("agent", 2048, nil) })
	longIdentity  = sync.OnceValue(func() tls.Certificate { return issue("agent", 3072, nil) })
	plcIdentity   = sync.OnceValue(func() tls.Certificate { return issue("plc", 3072, new(issue("ca", 2048, nil))) })
)

// A plc is a running server.cjs or server.py. Its certificate comes with its issuer's.
type plc struct {
	address string
	mu      sync.Mutex // guards the fields below
	in      io.Writer
	out     *json.Decoder
}

const scripts = "../../../test/e2e/edge/opcua/"

func nodeOPCUA(t *testing.T, args ...string) *plc {
	testtool.Need(t, "node")
	if _, err := os.Stat(scripts + "node_modules/.installed-lock"); err != nil {
		testtool.Missing(t, "node-opcua")
	}
	return startPLC(t, "node", append([]string{require.Value(filepath.Abs(scripts + "server.cjs"))}, args...)...)
}

func asyncua(t *testing.T) *plc {
	python := testtool.Installed(t, "plant/bin/python")
	return startPLC(t, python, require.Value(filepath.Abs(scripts+"server.py")))
}

func startPLC(t *testing.T, program string, args ...string) *plc {
	dir, identity := t.TempDir(), plcIdentity()
	require.Value(os.Stat(args[0])) // so that go test notices a change of the script
	files := map[string][]byte{
		"key.pem": pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: require.Value(x509.MarshalPKCS8PrivateKey(identity.PrivateKey))}),
	}
	for _, der := range identity.Certificate {
		files["cert.pem"] = append(files["cert.pem"], pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	for name, content := range files {
		require.OK(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	var complaints bytes.Buffer
	c := exec.Command(program, args...)
	c.Dir, c.Stderr, c.Env = dir, &complaints, append(os.Environ(), "HOME="+dir, "XDG_CONFIG_HOME="+dir)
	p := &plc{in: require.Value(c.StdinPipe()), out: json.NewDecoder(require.Value(c.StdoutPipe()))}
	require.OK(t, c.Start())
	t.Cleanup(func() {
		_ = c.Process.Kill()
		_ = c.Wait()
		if t.Failed() {
			t.Logf("the server said:\n%s", complaints.Bytes()[max(complaints.Len()-3000, 0):])
		}
	})
	var port int
	if err := p.out.Decode(&port); err != nil {
		t.Fatal("the server did not start: ", err)
	}
	p.address = fmt.Sprint("127.0.0.1:", port)
	return p
}

// do runs a command of the server's script, and returns its result if that is a number.
func (p *plc) do(t *testing.T, command ...any) (result int) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := json.NewEncoder(p.in).Encode(command); err != nil {
		t.Fatal(command, err)
	}
	if err := p.out.Decode(&result); err != nil {
		t.Fatal(command, err)
	}
	return result
}

// until repeats a command until its result is at least n.
func (p *plc) until(t *testing.T, n int, command ...any) {
	t.Helper()
	await(t, func() (bool, any) {
		got := p.do(t, command...)
		return got >= n, fmt.Sprint(command, " is ", got)
	})
}

func await(t *testing.T, condition func() (met bool, state any)) {
	t.Helper()
	var state any
	met := require.Poll(timeout, func() (met bool) {
		met, state = condition()
		return met
	})
	if !met {
		t.Fatalf("still waiting: %.3000s", fmt.Sprint(state))
	}
}

// A cable is a TCP proxy that can lose what the server sends, and can be plugged elsewhere.
type cable struct {
	address string
	to      atomic.Pointer[string]
	deaf    atomic.Bool
	lost    atomic.Int64 // bytes
	conns   sync.Map
}

func newCable(t *testing.T, to string) *cable {
	listener := require.Value(net.Listen("tcp", "127.0.0.1:0"))
	c := &cable{address: listener.Addr().String()}
	c.to.Store(&to)
	t.Cleanup(func() {
		listener.Close()
		c.cut()
	})
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			c.conns.Store(near, nil)
			go c.serve(near)
		}
	}()
	return c
}

func (c *cable) serve(near net.Conn) {
	defer near.Close()
	far, err := net.Dial("tcp", *c.to.Load())
	if err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(far, near)
		far.Close()
	}()
	for {
		frame, err := readFrame(far)
		if err != nil {
			return
		}
		if c.deaf.Load() {
			c.lost.Add(int64(len(frame)))
		} else if _, err := near.Write(frame); err != nil {
			return
		}
	}
}

// cut ends the connections. New ones work.
func (c *cable) cut() {
	for conn := range c.conns.Range {
		conn.(net.Conn).Close()
	}
	c.deaf.Store(false)
}

// newServer configures a source. A node without a namespace is one of the plant's.
func newServer(name, address, keys string, nodes ...string) *Server {
	if !strings.Contains(keys, "security: none") && !strings.Contains(keys, "fingerprint") {
		keys += ", fingerprint: " + fingerprint(plcIdentity().Leaf.Raw)
	}
	var points []string
	for i, node := range nodes {
		if !strings.Contains(node, "=") {
			node = "nsu=urn:plant%3B1;s=" + node
		}
		points = append(points, fmt.Sprintf("{name: p%d, node: %q}", i, node))
	}
	text := fmt.Sprintf("sources: [{name: %s, address: 'opc.tcp://%s', %s, points: [%s]}]", name, address, keys, strings.Join(points, ", "))
	return &Server{Source: require.Value(plan.Parse(text)).Sources[0], Identity: func() (tls.Certificate, error) { return agentIdentity(), nil }}
}

// A recorder runs a Server as the agent does, and keeps what it reports.
type recorder struct {
	*testing.T
	stop    func()
	mu      sync.Mutex // guards samples
	samples []plan.Sample
}

func record(t *testing.T, s *Server) *recorder {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	r := &recorder{T: t, stop: func() {
		cancel()
		running.Wait()
	}}
	t.Cleanup(r.stop)
	running.Go(func() {
		for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
			err := s.Run(ctx, r.report)
			if ctx.Err() == nil {
				r.report([]plan.Sample{{Point: plan.WholeSource, Fault: err.Error()}})
			}
		}
	})
	return r
}

func (r *recorder) report(samples []plan.Sample) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.samples = append(r.samples, samples...)
}

func (r *recorder) where(keep func(plan.Sample) bool) []plan.Sample {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(r.samples), func(s plan.Sample) bool { return !keep(s) })
}

func (r *recorder) problems() []plan.Sample {
	return r.where(func(s plan.Sample) bool { return s.Fault+s.Warning != "" })
}

// values waits for n values of a point, and returns all. Their times must not decrease.
func (r *recorder) values(point, n int) (all []plan.Sample) {
	r.Helper()
	await(r.T, func() (bool, any) {
		all = r.where(func(s plan.Sample) bool { return s.Point == point && s.Value != nil })
		return len(all) >= n, fmt.Sprintf("point %d has %d values, want %d; problems: %v", point, len(all), n, r.problems())
	})
	if !slices.IsSortedFunc(all, func(a, b plan.Sample) int { return a.Time.Compare(b.Time) }) {
		r.Errorf("times decrease: %v", all)
	}
	return all
}

// reaches waits until a point's latest value is last, and returns its changes.
func (r *recorder) reaches(point int, last float64) (changes []float64) {
	r.Helper()
	await(r.T, func() (bool, any) {
		changes = nil
		for _, s := range r.values(point, 1) {
			changes = append(changes, s.Value.(float64))
		}
		return changes[len(changes)-1] == last, fmt.Sprint(changes, r.problems())
	})
	return slices.Compact(changes)
}

func (r *recorder) changes(point int, want ...float64) {
	r.Helper()
	if got := r.reaches(point, want[len(want)-1]); !slices.Equal(got, want) {
		r.Errorf("point %d changed to %v, want %v; problems: %v", point, got, want, r.problems())
	}
}

// members waits for a point's first value, which must print as want.
func (r *recorder) members(point int, want string) {
	r.Helper()
	n := strings.Count(want, "=")
	if got := printed(r.values(point, n)[:n]); got != want {
		r.Errorf("point %d is\n%s, want\n%s", point, got, want)
	}
}

func printed(samples []plan.Sample) string {
	var all []string
	for _, s := range samples {
		all = append(all, fmt.Sprintf("%s=%v", s.Member, s.Value))
	}
	return strings.Join(all, " ")
}

// complains waits for a fault or a warning.
func (r *recorder) complains(point int, text string) {
	r.Helper()
	await(r.T, func() (bool, any) {
		all := r.problems()
		found := slices.ContainsFunc(all, func(s plan.Sample) bool { return s.Point == point && strings.Contains(s.Fault+s.Warning, text) })
		return found, fmt.Sprintf("no %q for point %d in %v", text, point, all)
	})
}

func (r *recorder) hasNoProblems() {
	r.Helper()
	if all := r.problems(); len(all) > 0 {
		r.Errorf("problems: %v", all)
	}
}
