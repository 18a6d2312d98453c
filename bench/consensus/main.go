// Command consensus compares etcd's Raft, as KeepMQ uses it, with embedded NATS JetStream.
// Each runs as three processes on loopback, and syncs every change.
//
// It is a module of its own, so that NATS stays out of KeepMQ's dependencies.
package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"time"
)

const changes = 300 // before each fault

var trials = []struct {
	name string
	run  func(*trio) (string, error)
}{
	{"kill all: lost", func(t *trio) (string, error) { return survive(t, nil) }},
	{"flip a bit on the leader: lost", func(t *trio) (string, error) {
		return survive(t, func(b []byte, at int) []byte { b[at] ^= 1; return b })
	}},
	{"cut the leader's files: lost", func(t *trio) (string, error) {
		return survive(t, func(b []byte, at int) []byte { return b[:at] })
	}},
	{"kill the leader: seconds", failOver},
	{"256 B commits/s", func(t *trio) (string, error) { return t.ask("rate", 256) }},
	{"64 KiB commits/s", func(t *trio) (string, error) { return t.ask("rate", 64<<10) }},
}

func main() {
	runs := flag.Int("runs", 5, "repetitions of each trial")
	flag.Parse()
	if flag.NArg() > 0 {
		log.Fatal(runNode(flag.Args()))
	}
	for _, trial := range trials {
		results := map[string][]string{}
		for range *runs {
			for engine := range engines {
				result, err := withTrio(engine, trial.run)
				if err != nil {
					result = "(" + err.Error() + ")"
				}
				results[engine] = append(results[engine], result)
			}
		}
		fmt.Printf("%-32s etcd %v  nats %v\n", trial.name, results["etcd"], results["nats"])
	}
}

func failOver(t *trio) (string, error) {
	t.kill(t.leader)
	began := time.Now()
	_, err := t.ask("put", 0)
	return fmt.Sprintf("%.1f", time.Since(began).Seconds()), err
}

// survive kills all nodes, damages the leader's copy of one change, restarts them,
// and counts the acknowledged changes that the next leader lacks.
func survive(t *trio, damage func(file []byte, at int) []byte) (string, error) {
	for n := range changes {
		if _, err := t.ask("put", n); err != nil {
			return "", err
		}
	}
	t.killAll()
	hit := damage == nil
	err := filepath.WalkDir(nodeDir(t.dir, t.leader), func(path string, _ fs.DirEntry, err error) error {
		b, _ := os.ReadFile(path)
		if at := bytes.Index(b, change(changes/2)); at >= 0 && damage != nil {
			hit = true
			return os.WriteFile(path, damage(b, at), 0o600)
		}
		return err
	})
	if err = errors.Join(err, t.startAll()); err != nil {
		return "", err
	}
	if !hit {
		return "", errors.New("found no file to damage")
	}
	if _, err := t.ask("put", changes); err != nil {
		return "", err
	}
	return t.ask("missing", changes)
}

func change(n int) []byte { return fmt.Appendf(nil, "change %06d", n) }
