package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"
)

// A trio is the three processes of one engine.
type trio struct {
	engine, dir string
	addresses   []string
	leader      int // the node that answered last
	nodes       [3]struct {
		cmd *exec.Cmd
		in  io.Writer
		out *bufio.Scanner
	}
}

func nodeDir(dir string, node int) string { return filepath.Join(dir, strconv.Itoa(node)) }

// withTrio runs a trial on a new cluster.
func withTrio(engine string, trial func(*trio) (string, error)) (_ string, err error) {
	t := &trio{engine: engine}
	if t.dir, err = os.MkdirTemp("", "consensus-"); err != nil {
		return "", err
	}
	defer os.RemoveAll(t.dir)
	defer t.killAll()
	for range t.nodes {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return "", err
		}
		t.addresses = append(t.addresses, ln.Addr().String())
		ln.Close()
	}
	if err := t.startAll(); err != nil {
		return "", err
	}
	if _, err := t.ask("form", 0); err != nil {
		return "", err
	}
	return trial(t)
}

func (t *trio) startAll() error {
	for i := range t.nodes {
		n := &t.nodes[i]
		n.cmd = exec.Command(os.Args[0], append([]string{t.engine, t.dir, strconv.Itoa(i)}, t.addresses...)...)
		in, errIn := n.cmd.StdinPipe()
		out, errOut := n.cmd.StdoutPipe()
		if err := errors.Join(errIn, errOut, n.cmd.Start()); err != nil {
			return err
		}
		n.in, n.out = in, bufio.NewScanner(out)
	}
	return nil
}

func (t *trio) kill(node int) {
	if cmd := t.nodes[node].cmd; cmd != nil && cmd.Process != nil {
		_ = cmd.Process.Kill() // it may have refused to start
		_ = cmd.Wait()
	}
}

func (t *trio) killAll() {
	for i := range t.nodes {
		t.kill(i)
	}
}

// ask tries the nodes in turn until the leader answers.
func (t *trio) ask(verb string, n int) (string, error) {
	for began := time.Now(); time.Since(began) < time.Minute; t.leader = (t.leader + 1) % len(t.nodes) {
		node := t.nodes[t.leader]
		if _, err := fmt.Fprintln(node.in, verb, n); err == nil && node.out.Scan() && node.out.Text() != "" {
			return node.out.Text(), nil
		}
		time.Sleep(10 * time.Millisecond)
	}
	return "", errors.New("no leader in a minute")
}
