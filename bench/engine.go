package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
)

// engineMessages is how many messages the engine keeps in a round.
const engineMessages = 1_000_000

// engineAlone measures what keeps our messages without a broker around it: 512
// publishers wait for their acknowledgements, each for one message of 256 bytes. In the place of the
// relay is a file that the same publishers have appended to, with the same batching.
func engineAlone(ctx context.Context, b *bench, r *Result) error {
	benchmarks := map[string]string{keepmq{}.Name(): "BenchmarkKeep/256", relay{}.Name(): "BenchmarkAppendOnly/256"}
	return b.turns(ctx, r, func(broker *Broker, _ int) error {
		peer := broker.Peer.Name()
		name, ok := benchmarks[peer]
		if !ok {
			return nil
		}
		values, err := goBenchmark(ctx, "./internal/storage/engine/embedded", name, engineMessages)
		if err != nil {
			return err
		}
		r.add("CPU per message, µs", peer, values["cpu-µs/op"])
		r.add("messages per second", peer, values["msg/s"])
		return nil
	})
}

// goBenchmark runs a benchmark n times and returns what it reports, by unit.
func goBenchmark(ctx context.Context, pkg, name string, n int) (map[string]float64, error) {
	pattern := "^" + strings.ReplaceAll(name, "/", "$/^") + "$"
	cmd := exec.CommandContext(ctx, "go", "test", pkg, "-run", "^$", "-bench", pattern, "-benchtime", fmt.Sprint(n, "x"))
	var complaint bytes.Buffer
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s%s", name, err, bytes.TrimSpace(out), bytes.TrimSpace(complaint.Bytes()))
	}
	return parseBenchmark(string(out), name)
}

// parseBenchmark reads the line of a benchmark: its name, how often it ran, and pairs
// of a number and its unit.
func parseBenchmark(out, name string) (map[string]float64, error) {
	for line := range strings.Lines(out) {
		f := strings.Fields(line)
		if len(f) < 4 || !strings.HasPrefix(f[0], name) {
			continue
		}
		values := map[string]float64{}
		for i := 2; i+1 < len(f); i += 2 {
			v, err := strconv.ParseFloat(f[i], 64)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
			values[f[i+1]] = v
		}
		return values, nil
	}
	return nil, errors.New(name + " reports nothing")
}
